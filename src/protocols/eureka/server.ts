/**
 * The Eureka protocol adapter. Eureka clients can register with any member and poll the catalog
 * without changes.
 */

import type { KeptCaller } from '../../api/ttl-registration.js';
import { type ErrorCode, isRollcallError } from '../../model/errors.js';
import { EUREKA_HEARS_MS } from '../../model/limits.js';
import { stateNumber } from '../../rpc/convert.js';
import { fromJson } from '../../rpc/json.js';
import type { DoorContext, OpenDoor } from '../../server/protocol.js';
import {
  type Answer,
  type Asked,
  type Backing,
  type GuestApi,
  type GuestRoute,
  refusing,
} from '../http-common/compat-api.js';
import { openGuestDoor } from '../http-common/compat-server.js';
import { type Format, instanceText, writeAll, writeOne } from './applications.js';
import { isOutdated, OWN_TAG, registrationIn, stateOf } from './instance.js';
import { instanceIn } from './request-body.js';

/** Chooses the response format. Clients that do not ask for JSON expect XML. */
function formatFor({ headers }: Pick<Asked, 'headers'>): Format {
  return headers.accept?.includes('json') === true ? 'json' : 'xml';
}

function answerIn(format: Format, body: string | Buffer): Answer {
  return { headers: { 'content-type': `application/${format}` }, body };
}

/** The service name under which readers of all services are recorded. */
const ALL = '';

async function applications(asked: Asked, { rolls, service, time }: Backing): Promise<Answer> {
  const whole = await rolls.readAll({ identities: asked.identities });
  // Use a fixed polling interval, because the real one cannot be measured when several clients
  // share an address.
  service.readers.heard(ALL, EUREKA_HEARS_MS);
  const format = formatFor(asked);
  return answerIn(format, await writeAll(whole, format, time));
}

async function setOf({ names, identities }: Asked, { rolls }: Backing) {
  const reader = { identities };
  return rolls.read(await rolls.spelled(names.app!, reader), reader);
}

async function application(asked: Asked, backing: Backing): Promise<Answer> {
  const set = await setOf(asked, backing);
  if (set.instances.length === 0) return { status: 404 };
  const format = formatFor(asked);
  return answerIn(format, await writeOne(set, format, backing.time));
}

async function instance(asked: Asked, backing: Backing): Promise<Answer> {
  const format = formatFor(asked);
  const text = instanceText(await setOf(asked, backing), asked.names.id!, format);
  return text === undefined ? { status: 404 } : answerIn(format, text);
}

const BELOW_APPS = [
  { verb: 'GET', path: '/apps', answer: applications },
  { verb: 'GET', path: '/apps/delta', answer: applications },
  { verb: 'GET', path: '/apps/:app', answer: application },
  { verb: 'GET', path: '/apps/:app/:id', answer: instance },
  { verb: 'POST', path: '/apps/:app', answer: register },
  { verb: 'PUT', path: '/apps/:app/:id', answer: renew },
  { verb: 'DELETE', path: '/apps/:app/:id', answer: leave },
  { verb: 'PUT', path: '/apps/:app/:id/status', answer: setStatus },
] as const satisfies readonly GuestRoute[];

/** Eureka clients are configured with either of these base paths. */
const ROOTS = ['/eureka', '/eureka/v2'];

const STATUS: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  TOO_LARGE: 413,
  DENIED: 403,
  UNAUTHENTICATED: 401,
  ID_IN_USE: 409,
  UNIMPLEMENTED: 404,
};

export const EUREKA: GuestApi = {
  name: 'eureka',
  routes: ROOTS.flatMap((root) =>
    BELOW_APPS.map((route) => ({ ...route, path: `${root}${route.path}` })),
  ),
  /**
   * Extracts the token from HTTP Basic credentials in the client's service URL: the password is the
   * token.
   */
  tokenOf: ({ headers }) => {
    const [, encoded] = /^basic +(\S+)$/i.exec(headers.authorization ?? '') ?? [];
    if (encoded === undefined) return headers.authorization;
    const [, ...password] = Buffer.from(encoded, 'base64').toString('utf8').split(':');
    return `Bearer ${password.join(':')}`;
  },
  refuse: refusing(STATUS),
};

export function openEurekaDoor(context: DoorContext): Promise<OpenDoor> {
  return openGuestDoor(context, EUREKA);
}

/**
 * How long a write may wait before it fails. Some clients never retry if they are rejected at
 * startup, and most time out after five seconds.
 */
const PATIENCE_MS = 4_000;

function callerOf({ identities, address }: Asked): KeptCaller {
  return { party: { identities }, address, timeoutMs: PATIENCE_MS, ownTag: OWN_TAG };
}

function placeOf({ names }: Asked) {
  return { service: names.app!.toLowerCase(), id: names.id! };
}

export async function register(asked: Asked, { kept }: Backing): Promise<Answer> {
  const said = registrationIn(asked.names.app!, instanceIn(await asked.text()));
  const message = { ...said, state: stateNumber(said.state), label: 'eureka', takeover: true };
  await kept.keep(fromJson('RegisterTtlRequest', message), callerOf(asked));
  return { status: 204 };
}

/**
 * Handles a heartbeat. Only a 404 makes a client register again, and one client library does so
 * only if the response has no body.
 */
export function renew(asked: Asked, { kept }: Backing): Promise<Answer> {
  return unlessGone(async () => {
    const instance = await kept.renew(placeOf(asked), callerOf(asked));
    const dirtyAt = Number(asked.query.get('lastDirtyTimestamp') ?? 0);
    return { status: isOutdated(instance, dirtyAt) ? 404 : 200 };
  });
}

export function leave(asked: Asked, { kept }: Backing): Promise<Answer> {
  return unlessGone(async () => {
    await kept.leave(placeOf(asked), callerOf(asked));
    return { status: 200 };
  });
}

/** Sets the state that the instance reports for itself. An operator's override remains in force. */
export function setStatus(asked: Asked, { kept }: Backing): Promise<Answer> {
  const state = stateOf(asked.query.get('value') ?? 'UP');
  return unlessGone(async () => {
    await kept.renew(placeOf(asked), callerOf(asked), (held) => ({ ...held, state }));
    return { status: 200 };
  });
}

async function unlessGone(task: () => Promise<Answer>): Promise<Answer> {
  try {
    return await task();
  } catch (error) {
    if (isRollcallError(error, 'NO_NODE')) return { status: 404 };
    throw error;
  }
}
