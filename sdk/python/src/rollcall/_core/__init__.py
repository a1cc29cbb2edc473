"""The one implementation behind the blocking and the asyncio API.

Its coroutines run on the client's own thread (`runtime.py`), and never run application code.
"""
