"""The Python SDK of Rollcall: service discovery, load balancing, values and locks.

`connect` returns a blocking client, and `rollcall.aio.connect` one for asyncio.
"""

from . import aio as aio
from .blocking import (
    Client as Client,
    Discovery as Discovery,
    Election as Election,
    Group as Group,
    Held as Held,
    HeldKey as HeldKey,
    Lock as Lock,
    Lost as Lost,
    Registration as Registration,
    Share as Share,
    Value as Value,
    Watch as Watch,
    connect as connect,
)
from .errors import (
    BadVersionError as BadVersionError,
    ClosedError as ClosedError,
    DeadlineError as DeadlineError,
    DeniedError as DeniedError,
    InvalidArgumentError as InvalidArgumentError,
    LockHeldError as LockHeldError,
    LockLostError as LockLostError,
    NodeExistsError as NodeExistsError,
    NoInstanceError as NoInstanceError,
    NoNodeError as NoNodeError,
    RollcallError as RollcallError,
    UnauthenticatedError as UnauthenticatedError,
    UnavailableError as UnavailableError,
)
from .model import (
    CheckStatus as CheckStatus,
    ClientOptions as ClientOptions,
    Freshness as Freshness,
    Instance as Instance,
    InstanceChange as InstanceChange,
    InstanceEvent as InstanceEvent,
    InstanceSnapshot as InstanceSnapshot,
    InstanceState as InstanceState,
    Node as Node,
    NodeChange as NodeChange,
    NodeEvent as NodeEvent,
    NodeSnapshot as NodeSnapshot,
    RegisterOptions as RegisterOptions,
    WatchScope as WatchScope,
)
