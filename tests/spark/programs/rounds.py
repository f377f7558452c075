"""Copies a table to each path that it reads from a pipe, and prints which workers took part. Arguments: INPUT PIPE."""

import os
import sys

from pyspark.sql import SparkSession, functions
from results import report

source, pipe = sys.argv[1:]
# Otherwise, short tasks wait for the two workers that have read the input, and the third stays idle.
spark = SparkSession.builder.config("spark.locality.wait", 0).getOrCreate()
# Tasks inherit the environment of their worker.
worker = functions.udf(lambda _: os.environ["SPARK_HOST"])
with open(pipe) as targets:
    for target in map(str.strip, targets):
        visits = spark.read.csv(f"{source}/visits", header=True, schema="id INT, user INT, city STRING, seconds INT")
        visits.repartition(12, "id").withColumn("worker", worker("id")).write.parquet(target)
        rows = spark.read.parquet(target).collect()
        report(row[:-1] for row in rows)
        print("workers:", *sorted({row.worker for row in rows}), flush=True)
