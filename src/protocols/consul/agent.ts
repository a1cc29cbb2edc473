/**
 * Consul's agent endpoints: service registration, TTL check updates, maintenance mode and
 * deregistration. Any member acts as the local agent, and all requests from one source address
 * count as coming from the same machine.
 */

import { shownBy } from '../../admission/fair-share.js';
import { CATALOG } from '../../api/catalog.js';
import { instanceSpec, placeOf } from '../../api/registration.js';
import { TREE } from '../../api/tree.js';
import { isSaidBy, type KeptCaller } from '../../api/ttl-registration.js';
import type { RollWhole } from '../../catalog/catalog-reader.js';
import { decodeSpec, instancePath, servicePath } from '../../codec/instance.js';
import type { Messages } from '../../gen/index.js';
import { groupBy, madeOnce } from '../../lib/collections/group-by.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import { MEMBER_ITSELF } from '../../model/access.js';
import { invalid, isRollcallError, RollcallError } from '../../model/errors.js';
import { type Instance, statedOf } from '../../model/instance.js';
import { CONSUL_REGISTERED_MAX } from '../../model/limits.js';
import { fullPath, namespaceOf, rootFor } from '../../model/namespace.js';
import { ROOT } from '../../model/path.js';
import { stateNumber } from '../../rpc/convert.js';
import { fromJson } from '../../rpc/json.js';
import type { Answer, Asked, Backing, GuestRoute } from '../http-common/compat-api.js';
import { json } from './catalog.js';
import type { Reach } from './check-allowlist.js';
import { ownCheckOf, serviceOf } from './entries.js';
import { delegatedChecks, OWN_TAG, ownOf, registeredWeight, rollId, withOwn } from './metadata.js';
import { partyOf } from './query-options.js';
import { bodyOf, isPassing, type Registration, registrationIn, textIn } from './registration.js';

const DONE: Answer = {};

/** A static registration that may set this adapter's reserved tag. */
const REGISTER: typeof CATALOG.Register = {
  ...CATALOG.Register,
  ask: (message, frame, caller) =>
    CATALOG.Register.ask(message, frame, { ...caller, ownTag: OWN_TAG }),
};

/**
 * Cache of the TTL registrations made through this member, keyed by namespace, identity and
 * instance ID. A service that missed its TTL is deregistered, and sends only a check update when it
 * returns, so the registration is restored from this cache. The oldest entries are evicted first.
 */
const registeredAt = madeOnce(
  (_: Backing) => new Recent<string, Messages['RegisterTtlRequest']>(CONSUL_REGISTERED_MAX),
);

function keyOf(asked: Asked, id: string): string {
  const { identities, namespace } = partyOf(asked);
  return JSON.stringify([namespace, shownBy(identities), id]);
}

function remember(asked: Asked, backing: Backing, message: Messages['RegisterTtlRequest']): void {
  registeredAt(backing).set(keyOf(asked, message.id), message);
}

function callerOf(asked: Asked): KeptCaller {
  return { party: partyOf(asked), address: asked.address, timeoutMs: 0, ownTag: OWN_TAG };
}

async function keep(
  asked: Asked,
  { kept }: Backing,
  message: Messages['RegisterTtlRequest'],
): Promise<void> {
  await kept.keep(message, { ...callerOf(asked), checks: delegatedChecks(ownOf(message)!) });
}

async function register(asked: Asked, backing: Backing, reach: Reach): Promise<Answer> {
  const party = partyOf(asked);
  const { ttlMs, ...first } = registrationIn(bodyOf(await asked.text()), asked.address, reach);
  // Check the effective namespace, because a token can be bound to a namespace too.
  if (ownOf(first)!.probes !== undefined && rootFor(party) !== ROOT)
    throw invalid('HTTP and TCP checks are supported only in the default namespace: use a TTL check');
  const said = again(first, await ownById(asked, backing, first.id));
  const address = said.address || placeOf(asked.address, backing.service);
  const stated = { ...said, address, state: stateNumber(said.state), takeover: true };
  if (ttlMs === undefined) await registerForGood(stated, asked, backing);
  else {
    const message = fromJson('RegisterTtlRequest', { ...stated, ttlMs, label: 'consul' });
    await keep(asked, backing, message);
    remember(asked, backing, message);
  }
  return DONE;
}

/**
 * Merges a repeated registration with the previous one. As in Consul, the service keeps its health
 * status and maintenance mode, regardless of what the new registration specifies.
 */
function again(
  said: Omit<Registration, 'ttlMs'>,
  before: Instance | undefined,
): Omit<Registration, 'ttlMs'> {
  const own = before && ownOf(before);
  if (own === undefined || before!.service !== said.service) return said;
  const { maintenance } = own;
  const isChecked = own.ttlMs !== undefined && ownOf(said)!.ttlMs !== undefined;
  const isDown = maintenance !== undefined || (isChecked && before!.state === 'DOWN');
  const state = isDown ? 'DOWN' : isChecked ? 'UP' : said.state;
  const passing = ownOf(said)!.passing?.map((_, i) => own.passing?.[i] ?? state === 'UP');
  return { ...withOwn(said, { maintenance, passing }), state };
}

/**
 * Registers a static instance (no TTL). Third-party registrators repeat identical registrations, so
 * an unchanged one is skipped to avoid waking watchers.
 */
async function registerForGood(
  stated: object,
  asked: Asked,
  { run, time }: Backing,
): Promise<void> {
  const registeredAt = time.wallMs();
  const message = fromJson('RegisterRequest', { ...stated, registeredAt, static: true });
  const spec = instanceSpec(message, { address: asked.address, registeredAt, ownTag: OWN_TAG });
  if (spec instanceof RollcallError) throw spec;
  const path = instancePath(spec.service, spec.id);
  const party = partyOf(asked);
  const { node } = await run(TREE.Get, fromJson('GetRequest', { path }), party).catch((error) => {
    // The client may have permission to register but not to read.
    if (isRollcallError(error, 'DENIED')) return { node: undefined };
    throw error;
  });
  const held = node && decodeSpec(spec.service, spec.id, node.data!);
  const isStatic = Number(node?.stat?.owner ?? 0) === 0;
  if (held !== undefined && isStatic && isSaidBy(spec, { instance: held, data: node!.data! }))
    return;
  await run(REGISTER, message, party);
}

/**
 * Groups instances by the address they registered from, because a check update does not name its
 * service.
 */
const byMachine = madeOnce((services: RollWhole['services']) =>
  groupBy([...services.values()].flat(), (instance) => ownOf(instance)?.from),
);

/**
 * A client that has any of these permissions on a service can find the instances that registered
 * from its own address.
 */
const AGENT_VERBS = ['register', 'read', 'operate'] as const;

/**
 * The instances that registered from the client's address. The member reads them itself, because
 * the client may have only `register`. Services on which it has no permission appear to be absent.
 */
async function ownInstances(asked: Asked, backing: Backing): Promise<readonly Instance[]> {
  const party = partyOf(asked);
  const root = rootFor(party);
  const { services } = await backing.rolls.readAll({
    identities: [MEMBER_ITSELF],
    // A token can belong to a namespace that the request does not name.
    namespace: namespaceOf(root),
  });
  return (byMachine(services).get(asked.address) ?? []).filter(({ service }) => {
    const path = fullPath(root, servicePath(service));
    return AGENT_VERBS.some((verb) => backing.service.access.allows(party.identities, verb, path));
  });
}

/** Like `findAgentInstances`, but omits instances that a node's ACL hides from the client. */
async function listedInstances(asked: Asked, backing: Backing): Promise<readonly Instance[]> {
  const root = rootFor(partyOf(asked));
  return (await ownInstances(asked, backing)).filter(({ service, id }) =>
    backing.service.access.isShown(asked.identities, fullPath(root, instancePath(service, id))),
  );
}

/**
 * Finds an instance that registered from the client's address. `id` is the catalog ID, not the
 * Consul service ID.
 */
async function ownById(asked: Asked, backing: Backing, id: string): Promise<Instance | undefined> {
  return (await ownInstances(asked, backing)).find((instance) => instance.id === id);
}

async function deregister(asked: Asked, backing: Backing): Promise<Answer> {
  const id = rollId(asked.names.id!, asked.address);
  registeredAt(backing).delete(keyOf(asked, id));
  const instance = await ownById(asked, backing, id);
  if (instance === undefined) return DONE;
  const { service } = instance;
  const party = partyOf(asked);
  if (ownOf(instance)!.ttlMs !== undefined) await backing.kept.leave(instance, callerOf(asked));
  else await backing.run(CATALOG.Deregister, fromJson('DeregisterRequest', { service, id }), party);
  return DONE;
}

/**
 * Matches a Consul check ID: "service:web-1", or "service:web-1:2" if the service has several
 * checks.
 */
const CHECK_ID = /^service:(.+?)(?::(\d+))?$/;

/**
 * Returns the instance IDs that a check ID may refer to, most likely first. It is ambiguous because
 * a service ID can also end in a number.
 */
function idsIn(checkId: string, address: string): string[] {
  const [, short = checkId] = CHECK_ID.exec(checkId) ?? [];
  return [checkId.replace(/^service:/, ''), short].map((id) => rollId(id, address));
}

async function checked(asked: Asked, backing: Backing, isAlive: boolean): Promise<Answer> {
  const checkId = asked.names.id!;
  const ids = idsIn(checkId, asked.address);
  const reportFor = ({ id }: { readonly id: string }): Report => {
    const check = id === ids[0] ? undefined : Number(CHECK_ID.exec(checkId)?.[2]);
    return { check, isAlive };
  };
  const own = await ownInstances(asked, backing);
  const instance = own.find(({ id }) => ids.includes(id));
  if (instance && (await isRenewed(asked, backing, { instance, report: reportFor(instance) })))
    return DONE;
  const known = ids.map((id) => registeredAt(backing).peek(keyOf(asked, id))).find(Boolean);
  // A check update restores an expired registration, but never displaces a newer one with the same
  // ID.
  const hasSuccessor = instance !== undefined && instance.suspect !== true;
  // Consul clients register again when they receive this error.
  if (known === undefined || hasSuccessor)
    throw new RollcallError(
      'NO_INSTANCE',
      `Unknown check "${checkId}": register its service again`,
    );
  // All of its checks have expired.
  const expired = withOwn(known, { passing: ownOf(known)!.passing?.map(() => false) });
  const { reported, isHealthy } = withReport(expired, reportFor(known));
  const state = stateNumber(isHealthy ? 'UP' : 'DOWN');
  await keep(asked, backing, { ...reported, state, takeover: false });
  return DONE;
}

interface Report {
  /**
   * The 1-based number of the TTL check, or undefined if the report applies to all checks of the
   * service.
   */
  readonly check: number | undefined;
  readonly isAlive: boolean;
}

/** Records the result of a TTL check. A service passes only while all of its checks do. */
function withReport<Service extends Pick<Instance, 'tags'>>(
  service: Service,
  { check, isAlive }: Report,
): { readonly reported: Service; readonly isHealthy: boolean } {
  const before = ownOf(service)?.passing;
  if (before === undefined) return { reported: service, isHealthy: isAlive };
  const passing = before.map((was, i) => (check === undefined || check === i + 1 ? isAlive : was));
  return { reported: withOwn(service, { passing }), isHealthy: passing.every(Boolean) };
}

/**
 * Renews the registration and applies the check result. Returns false if its session has expired.
 */
async function isRenewed(
  asked: Asked,
  { kept }: Backing,
  { instance, report }: { readonly instance: Instance; readonly report: Report },
): Promise<boolean> {
  const isInService = ownOf(instance)!.maintenance === undefined;
  try {
    await kept.renew(instance, callerOf(asked), (held) => {
      const { reported, isHealthy } = withReport(held, report);
      return { ...reported, state: isHealthy && isInService ? 'UP' : 'DOWN' };
    });
    return true;
  } catch (error) {
    if (isRollcallError(error, 'NO_NODE')) return false;
    throw error;
  }
}

async function update(asked: Asked, backing: Backing): Promise<Answer> {
  const said = bodyOf(await asked.text());
  return checked(asked, backing, isPassing(textIn(said, 'Status') || 'passing'));
}

async function maintain(asked: Asked, backing: Backing, instance: Instance): Promise<void> {
  const isOn = asked.query.get('enable') === 'true';
  const maintenance = isOn ? (asked.query.get('reason') ?? '') : undefined;
  const state = isOn || ownOf(instance)!.passing?.includes(false) ? 'DOWN' : 'UP';
  const alter = (held: Instance) => ({ ...withOwn(held, { maintenance }), state }) as const;
  if (ownOf(instance)!.ttlMs !== undefined)
    return void (await backing.kept.renew(instance, callerOf(asked), alter));
  const { service, id, port } = instance;
  const stated = { ...statedOf(alter(instance)), service, id, port };
  await registerForGood({ ...stated, state: stateNumber(state) }, asked, backing);
}

async function maintainOne(asked: Asked, backing: Backing): Promise<Answer> {
  const instance = await ownById(asked, backing, rollId(asked.names.id!, asked.address));
  if (instance === undefined)
    throw new RollcallError('NO_NODE', `Unknown service "${asked.names.id}"`);
  await maintain(asked, backing, instance);
  return DONE;
}

async function maintainAll(asked: Asked, backing: Backing): Promise<Answer> {
  for (const instance of await ownInstances(asked, backing))
    await maintain(asked, backing, instance);
  return DONE;
}

async function services(asked: Asked, backing: Backing): Promise<Answer> {
  const instances = await listedInstances(asked, backing);
  const own = instances.map((instance) => serviceOf(instance, registeredWeight(instance)));
  return json(Object.fromEntries(own.map((service) => [service.ID, service])));
}

async function checks(asked: Asked, backing: Backing): Promise<Answer> {
  const own = (await listedInstances(asked, backing)).map(ownCheckOf);
  return json(Object.fromEntries(own.map((check) => [check.CheckID, check])));
}

/**
 * Returns the agent routes. `allowlist` holds the addresses that members may probe for health
 * checks.
 */
export const agentRoutes = (reach: Reach): readonly GuestRoute[] => [
  { verb: 'GET', path: '/v1/agent/services', answer: services },
  { verb: 'GET', path: '/v1/agent/checks', answer: checks },
  {
    verb: 'PUT',
    path: '/v1/agent/service/register',
    answer: (...asked) => register(...asked, reach),
  },
  { verb: 'PUT', path: '/v1/agent/service/deregister/:id', answer: deregister },
  { verb: 'PUT', path: '/v1/agent/service/maintenance/:id', answer: maintainOne },
  { verb: 'PUT', path: '/v1/agent/maintenance', answer: maintainAll },
  { verb: 'PUT', path: '/v1/agent/check/pass/:id', answer: (...asked) => checked(...asked, true) },
  { verb: 'PUT', path: '/v1/agent/check/warn/:id', answer: (...asked) => checked(...asked, true) },
  { verb: 'PUT', path: '/v1/agent/check/fail/:id', answer: (...asked) => checked(...asked, false) },
  { verb: 'PUT', path: '/v1/agent/check/update/:id', answer: update },
];
