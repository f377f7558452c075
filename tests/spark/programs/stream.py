"""Removes duplicates with Structured Streaming, one file in each batch. Arguments: INPUT OUTPUT."""

import sys

from pyspark.errors import StreamingQueryException
from pyspark.sql import SparkSession
from results import report

source, target = sys.argv[1:]
spark = SparkSession.builder.getOrCreate()
visits = spark.readStream.option("maxFilesPerTrigger", 1).csv(
    f"{source}/visits", header=True, schema="id INT, user INT, city STRING, seconds INT")
pairs = visits.select("user", "city").dropDuplicates()
writer = pairs.writeStream.trigger(availableNow=True).option("checkpointLocation", f"{target}/checkpoint")
try:
    writer.start(f"{target}/pairs").awaitTermination()
except StreamingQueryException:
    # Spark repeats tasks, but not the driver's write to the checkpoint that was under way at the killed node.
    print("note: the query failed, and continues from its checkpoint", flush=True)
# After a success, the checkpoint keeps this from adding anything.
writer.start(f"{target}/pairs").awaitTermination()
report(spark.read.parquet(f"{target}/pairs").collect())
