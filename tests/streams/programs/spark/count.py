"""Counts a topic's messages by the last digit of their key, into files. Arguments: BROKERS TOPIC OUTPUT TOTAL."""

import sys
from typing import Any

from pyspark.errors import StreamingQueryException
from pyspark.sql import SparkSession
from pyspark.sql.functions import col

brokers, topic, target, total = sys.argv[1:]
spark = SparkSession.builder.getOrCreate()
messages = spark.readStream.format("kafka").options(**{
    "kafka.bootstrap.servers": brokers, "subscribe": topic, "startingOffsets": "earliest"}).load()
counts = messages.groupBy((col("key").cast("string").cast("long") % 10).alias("digit")).count()
counted = 0


def save(table: Any, number: int) -> None:
    global counted
    table.coalesce(1).write.mode("overwrite").csv(f"{target}/counts")
    counted = sum(int(row[1]) for row in spark.read.csv(f"{target}/counts").collect())
    print(f"counted: {counted}", flush=True)


writer = counts.writeStream.outputMode("complete").foreachBatch(save).option("checkpointLocation", f"{target}/state")
query = writer.start()
while counted < int(total):
    try:
        query.awaitTermination(1)
    except StreamingQueryException as error:
        # Spark repeats tasks, but not the driver's write to the checkpoint that was under way at the killed node.
        print(f"note: the query continues from its checkpoint after {str(error)[:300]!r}", flush=True)
        query = writer.start()
query.stop()
