"""Uses its own files, and tries those of others. Arguments: OWN LENT FOREIGN PIPE."""

import sys
from collections.abc import Callable

from pyspark.sql import SparkSession
from results import report


def attempt(what: str, action: Callable[[], object]) -> None:
    try:
        action()
        print(f"{what}: allowed", flush=True)
    except Exception as error:
        print(f"{what}:", *str(error).split(), flush=True)


own, lent, foreign, pipe = sys.argv[1:]
spark = SparkSession.builder.getOrCreate()
visits = spark.read.csv(f"{own}/in/visits", header=True)
visits.write.mode("overwrite").parquet(f"{own}/out")
report(spark.read.parquet(f"{own}/out").collect())
attempt("read", lambda: spark.read.text(foreign).collect())
attempt("write", lambda: visits.write.csv(f"{foreign}/new"))
attempt("overwrite", lambda: visits.write.mode("overwrite").csv(foreign))

# The driver lists the files now. From then on, only tasks send requests.
planned = spark.read.text(lent)
attempt("task with the right", planned.collect)
with open(pipe) as withdrawal:
    withdrawal.readline()
attempt("task without the right", planned.collect)
