"""Runs the JSON list of statements in `STATEMENTS`. `STREAM source target` copies Parquet files as a stream."""

import json
import os

from pyspark.sql import SparkSession

SETTINGS = {
    "spark.databricks.delta.retentionDurationCheck.enabled": "false",
    "spark.databricks.delta.snapshotPartitions": "1",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.parquet.datetimeRebaseModeInRead": "CORRECTED",
    "spark.sql.parquet.datetimeRebaseModeInWrite": "CORRECTED",
    "spark.sql.parquet.int96RebaseModeInWrite": "CORRECTED",
    "spark.sql.session.timeZone": "UTC",
    "spark.sql.shuffle.partitions": "1",
    "spark.sql.sources.parallelPartitionDiscovery.parallelism": "1",
    "spark.sql.streaming.fileSink.log.compactInterval": "2",
    "spark.sql.streaming.schemaInference": "true",
    "spark.ui.enabled": "false",
}

spark = SparkSession.builder.master("local[1]").config(map=SETTINGS).getOrCreate()
for statement in json.loads(os.environ["STATEMENTS"]):
    if statement.startswith("STREAM "):
        _, source, target = statement.split()
        rows = spark.readStream.option("maxFilesPerTrigger", 1).parquet(source)
        rows.writeStream.trigger(availableNow=True).start(target, checkpointLocation="checkpoints").awaitTermination()
    else:
        spark.sql(statement).collect()
