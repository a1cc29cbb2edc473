/** What a door for guests says of the API that it speaks: a table of routes, and how things are said in that protocol. */

import type { IncomingHttpHeaders } from 'node:http';
import type { Rolls } from '../../api/cache/catalog-cache.js';
import type { Party } from '../../api/member-fanout.js';
import type { Operation } from '../../api/operation.js';
import type { KeptRegistrations } from '../../api/ttl-registration.js';
import type { Time } from '../../lib/environment.js';
import type { ErrorCode, RollcallError } from '../../model/errors.js';
import { plainText } from '../../rpc/failure.js';
import type { Outgoing } from '../../rpc/message-types.js';
import type { Service } from '../../server/service.js';

/** One request of a guest. */
export interface Asked {
  /** What stands in the path for each `:name`, decoded. */
  readonly names: Readonly<Record<string, string>>;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
  readonly identities: readonly string[];
  /** That he calls from. */
  readonly address: string;
  /** His body. Rejects with TOO_LARGE. */
  text(): Promise<string>;
  /** While `task` goes on he waits for changes. `signal`: he has gone, or the door closes. */
  waiting<Result>(task: (signal: AbortSignal) => Promise<Result>): Promise<Result>;
}

export interface Answer {
  /** 200 unless it is said. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** The same buffer for the same answer: it is packed once for all who take it so. */
  readonly body?: string | Buffer;
}

/** What a door answers from. */
export interface Backing {
  readonly time: Time;
  readonly service: Service;
  readonly rolls: Rolls;
  readonly kept: KeptRegistrations;
  /** Rejects with a RollcallError. */
  run<Message, Response>(
    operation: Operation<Message, Response>,
    message: Message,
    party: Party,
  ): Promise<Outgoing<Response>>;
}

export interface GuestRoute {
  readonly verb: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** As in "/v1/health/service/:name". A slash at the end of a request makes no difference. */
  readonly path: string;
  /** The route needs no role. All others are refused to a client without one. */
  readonly isPublic?: true;
  readonly answer: (asked: Asked, backing: Backing) => Answer | Promise<Answer>;
}

/** An error as these protocols say it: its status, and why in one line. What is not named is 500. */
export function refusing(
  statuses: Partial<Record<ErrorCode, number>>,
): (error: RollcallError) => Answer {
  return (error) => ({
    status: statuses[error.code] ?? 500,
    headers: { 'content-type': 'text/plain; charset=utf-8' },
    body: `${plainText(error)}\n`,
  });
}

export interface GuestApi {
  /** Of the door, for what is counted. */
  readonly name: string;
  readonly routes: readonly GuestRoute[];
  /** What he has shown, as "Bearer TOKEN". Undefined: nothing. */
  readonly tokenOf: (asked: Pick<Asked, 'headers' | 'query'>) => string | undefined;
  /** The principal of a request, for a protocol in which requests name a namespace. */
  readonly partyOf?: (asked: Asked) => Party;
  /** What it does by itself while the door is open. Returns what ends that. */
  readonly begin?: (backing: Backing) => () => void;
  /** In the words of its protocol. */
  readonly refuse: (error: RollcallError) => Answer;
}
