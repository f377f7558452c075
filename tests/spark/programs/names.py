"""Reads and writes the same files by each of their names, then fails on a missing one. Arguments: INPUT OUTPUT."""

import sys

from pyspark.sql import SparkSession
from results import report

source, target = sys.argv[1:]
spark = SparkSession.builder.getOrCreate()
spark.read.csv(f"hdfs://namenode:8020{source}/visits", header=True).write.parquet(f"hdfs://namenode:8020{target}")
for cluster in ("", "webhdfs://synod", "hdfs://namenode"):
    report(spark.read.parquet(cluster + target).collect())
spark.read.csv(f"{source}/missing")
