"""Sums the squares below a million by their remainder of 7, with a shuffle. The test decides when each task may finish."""
import json
import os
import time

from pyspark import SparkContext


def squares(partition, numbers):
    with open("/tmp/held", "a") as held:
        print(partition, file=held)
    while not os.path.exists("/tmp/open"):
        if os.path.exists("/tmp/pass-one"):
            os.remove("/tmp/pass-one")
            break
        time.sleep(0.2)
    yield f"partition {partition}", os.environ["SPARK_LOCAL_IP"]
    for number in numbers:
        yield f"sum {number % 7}", number * number


context = SparkContext(appName="sum-of-squares")
pairs = context.range(1_000_000, numSlices=12).mapPartitionsWithIndex(squares)
print("RESULT", json.dumps(pairs.reduceByKey(lambda a, b: a + b, 3).mapValues(str).collectAsMap()))
context.stop()
