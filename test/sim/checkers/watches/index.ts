/** All checkers of watch guarantees. Each guarantee has its own file. */
import type { Checker } from '../history.js';
import { atomic } from './atomic.js';
import { bookmarkable } from './bookmarkable.js';
import { createFlag } from './create-flag.js';
import { watchEnds } from './ends.js';
import { eventualDelivery } from './eventual-delivery.js';
import { filter } from './filter.js';
import { futureRevision } from './future-revision.js';
import { oneOrder } from './one-order.js';
import { ordered } from './ordered.js';
import { previousValue } from './previous-value.js';
import { reliable } from './reliable.js';
import { resumable } from './resumable.js';
import { unique } from './unique.js';

export const WATCH_CHECKERS: readonly Checker[] = [
  filter,
  ordered,
  unique,
  atomic,
  bookmarkable,
  resumable,
  reliable,
  previousValue,
  createFlag,
  futureRevision,
  oneOrder,
  watchEnds,
  eventualDelivery,
];
