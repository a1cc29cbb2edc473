"""Prints the server-sent events of a URL, as `requests` alone or sseclient-py delivers them."""
import sys

import requests
import sseclient

reader, url = sys.argv[1:]
response = requests.get(url, stream=True, headers={"accept": "text/event-stream"})
if reader == "sseclient":
    for event in sseclient.SSEClient(response).events():
        print(event.data, flush=True)
else:
    for line in response.iter_lines(decode_unicode=True):
        if line.startswith("data: "):
            print(line[len("data: "):], flush=True)
