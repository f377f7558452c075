"""Converts CSV to partitioned Parquet. Arguments: INPUT OUTPUT."""

import sys

from pyspark.sql import SparkSession
from results import report

source, target = sys.argv[1:]
spark = SparkSession.builder.getOrCreate()
visits = spark.read.csv(f"{source}/visits", header=True, inferSchema=True)
visits.repartition(4, "id").write.partitionBy("city").parquet(target)
report(spark.read.parquet(target).select(visits.columns).collect())
