"""Replaces a whole output, and then one of its partitions. Arguments: INPUT OUTPUT."""

import sys

from pyspark.sql import SparkSession
from results import report

source, target = sys.argv[1:]
spark = SparkSession.builder.getOrCreate()
visits = spark.read.csv(f"{source}/visits", header=True, schema="id INT, user INT, city STRING, seconds INT")
visits.repartition(4, "id").write.mode("overwrite").partitionBy("city").json(target)
long_visits = visits.where("city = 'Oslo' AND seconds > 300").repartition(2, "id")
long_visits.write.mode("overwrite").option("partitionOverwriteMode", "dynamic").partitionBy("city").json(target)
report(spark.read.json(target).collect())
