"""Counts words with RDDs. Arguments: INPUT OUTPUT."""

import operator
import sys

from pyspark import SparkContext
from results import report

source, target = sys.argv[1:]
context = SparkContext.getOrCreate()
words = context.textFile(f"{source}/text").flatMap(str.split)
counts = words.map(lambda word: (word, 1)).reduceByKey(operator.add, numPartitions=12)
counts.map(lambda pair: f"{pair[0]} {pair[1]}").saveAsTextFile(target)
report(context.textFile(target).map(str.split).collect())
