"""Requests a URL in a loop, and prints each result as JSON. Usage: caller.py URL"""
import json
import sys
import time
from urllib.request import urlopen

while True:
    try:
        result = {"from": urlopen(sys.argv[1], timeout=30).read().decode()}
    except OSError as error:
        result = {"error": str(error)}
    print(json.dumps(result), flush=True)
    time.sleep(0.02)
