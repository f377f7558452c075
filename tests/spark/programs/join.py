"""Joins two tables, and applies a Python function. Arguments: INPUT OUTPUT."""

import sys

from pyspark.sql import SparkSession, functions
from results import report

source, target = sys.argv[1:]
spark = SparkSession.builder.getOrCreate()
visits = spark.read.csv(f"{source}/visits", header=True, schema="id INT, user INT, city STRING, seconds INT")
users = spark.read.csv(f"{source}/users.csv", header=True, schema="user INT, name STRING")
label = functions.udf(lambda name, seconds: f"{name[::-1]}:{seconds // 60}")
labels = visits.join(users, "user").repartition(12, "id").select("id", label("name", "seconds"))
labels.write.option("compression", "gzip").csv(target)
report(spark.read.csv(target).collect())
