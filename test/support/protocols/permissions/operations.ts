/**
 * The SDK operations that the permission matrix runs for every grant. Each leaves the cluster
 * usable for the next.
 */

import type { Client } from '../../../../src/client/index.js';
import { isRollcallError } from '../../../../src/model/errors.js';

export interface Attempt {
  readonly client: Client;
  /** A second client with full permissions, used for setup. */
  readonly other: Client;
  /** A unique name for the nodes and instances that the operation creates. */
  readonly name: string;
}

/**
 * An operation under test. Resolves with a summary of the visible results if they depend on
 * permissions, and rejects with DENIED if it is not allowed.
 */
export type Operation = (attempt: Attempt) => Promise<unknown>;

const AT = { address: '10.0.0.1', port: 80 };
const OPEN = [{ scheme: 'world', id: 'anyone', permissions: 31 }];
const DRY = { dryRun: true };

/**
 * Summarizes a filtered list: "all" for several names, the name itself for one, and "none" for
 * none.
 */
function shown(names: readonly string[]): string {
  return names.length > 1 ? 'all' : (names[0] ?? 'none');
}

async function first<T>(items: AsyncIterable<T>): Promise<T | undefined> {
  for await (const item of items) return item;
  return undefined;
}

/** Runs `action` while an instance registered by the admin client exists. */
async function withOthers(
  { other, name }: Attempt,
  use: (id: string) => Promise<unknown>,
): Promise<void> {
  await using instance = await other.register('web', AT, { id: name });
  await use(instance.id);
}

const NODES: Record<string, Operation> = {
  'reach a member': ({ client }) => client.ready(),
  'see status': ({ client }) => client.status(),
  'see members': ({ client }) => client.members(),
  'open a session': async ({ client }) => (await client.session()).close(),
  'read a node': ({ client }) => client.get('/config/limits'),
  'read a node that is not there': async ({ client }) =>
    (await client.get('/config/absent')) === undefined ? 'none' : 'x',
  'read a node closed by its list': ({ client }) => client.get('/config/closed'),
  'read an instance as a node': ({ client }) => client.get('/services/web/a'),
  'list nodes': ({ client }) => client.list('/config'),
  'see what a node held': ({ client }) => client.history('/config/limits'),
  'list the whole tree': ({ client }) => client.list('/'),
  'watch nodes': ({ client }) => first(client.watch('/config', { scope: 'subtree' })),
  'follow a value': async ({ client }) => {
    await using value = client.value('/config/limits');
    await value.ready();
  },
  'create a node': ({ client, name }) => client.create(`/config/${name}`),
  'create an ephemeral node': async ({ client, name }) => {
    await using session = await client.session();
    await session.create(`/config/${name}-ephemeral`);
  },
  'set a node': ({ client }) => client.set('/config/limits', '2'),
  'delete a node': async ({ client, other, name }) => {
    await other.create(`/config/${name}-old`);
    await client.delete(`/config/${name}-old`);
  },
  'delete nodes with all below': async ({ client, other, name }) => {
    await other.create(`/config/${name}-olds/a`, '', { parents: true });
    await client.delete(`/config/${name}-olds`, { recursive: true });
  },
  'see an access list': ({ client }) => client.acl('/config/limits'),
  'set an access list': ({ client }) => client.setAcl('/config/limits', OPEN),
  'change nodes together': ({ client, name }) =>
    client.transact((t) => t.create(`/config/${name}-one`).set('/config/limits', '3')),
  'change what was checked': ({ client, name }) =>
    client.transact((t) =>
      t.check('/config/limits', { exists: true }).create(`/config/${name}-two`),
    ),
  'hold a lock': ({ client, name }) => client.lock(`/config/${name}-lock`).run(async () => {}),
};

const ROLL: Record<string, Operation> = {
  'list services': async ({ client }) => shown((await client.services()).map((one) => one.service)),
  'list instances': ({ client }) => client.instances('web'),
  'list those of another service': ({ client }) => client.instances('db'),
  discover: async ({ client }) => {
    await using discovery = client.discover('web');
    await discovery.ready();
  },
  register: async ({ client, name }) => (await client.register('web', AT, { id: name })).close(),
  'register in another service': async ({ client, name }) =>
    (await client.register('db', AT, { id: name })).close(),
  "change and end one's own": async ({ client, name }) => {
    await using own = await client.register('web', AT, { id: name });
    await own.set({ weight: 50 });
    await own.drain();
  },
  "hear who ended one's own": async ({ client, other, name }) => {
    await using own = await client.register('web', AT, { id: `${name}-ended` });
    await other.deregister('web', own.id);
    for await (const state of own.states()) if (state === 'DEREGISTERED') return;
    throw new Error(`the deregistration was not received; state is ${own.state}`);
  },
  'register without a session': async ({ client, name }) =>
    (await client.register('web', AT, { id: name, static: true })).close(),
  'take over an id': (attempt) =>
    withOthers(attempt, async (id) =>
      (await attempt.client.register('web', { ...AT, port: 81 }, { id, takeover: true })).close(),
    ),
  'take over a static id': async ({ client, other, name }) => {
    await other.register('web', AT, { id: `${name}-static`, static: true });
    const options = { id: `${name}-static`, takeover: true };
    await (await client.register('web', { ...AT, port: 81 }, options)).close();
  },
  "end another's instance": (attempt) =>
    withOthers(attempt, (id) => attempt.client.deregister('web', id)),
  'end it as a node': (attempt) =>
    withOthers(attempt, (id) => attempt.client.delete(`/services/web/${id}`)),
};

const OPERATORS: Record<string, Operation> = {
  'see who left': ({ client }) => client.admin.departures('web'),
  'see settings': ({ client }) => client.admin.service('web'),
  'change settings': ({ client }) => client.admin.setService('web', { minimumHealthy: 0 }),
  drain: ({ client, name }) => client.admin.drain('web', name),
  'drain another service': ({ client, name }) => client.admin.drain('db', name),
  undrain: async ({ client, other, name }) => {
    await other.admin.drain('web', `${name}-drained`);
    await client.admin.undrain('web', `${name}-drained`);
  },
  'see who is drained': async ({ client }) =>
    shown([...new Set((await client.admin.overrides()).map((one) => one.service))]),
  'list sessions': ({ client }) => first(client.admin.sessions()),
  'revoke a session': async ({ client, other }) => {
    await using session = await other.session();
    await client.admin.revokeSession(session.id);
  },
  'list quotas': async ({ client }) => shown((await client.admin.quotas()).map((one) => one.path)),
  'set a quota': ({ client }) => client.admin.setQuota('/config', { maxNodes: 10_000 }),
  'erase what a node held': ({ client }) =>
    client.admin.purgeHistory('/config/limits').catch((error) => {
      // An authorized client gets NO_NODE, because there is no history to purge.
      if (!isRollcallError(error, 'NO_NODE')) throw error;
    }),
  'see the audit': ({ client }) => first(client.admin.audit()),
  'change members': ({ client }) => client.admin.setVoters(3, DRY),
  upgrade: ({ client }) => client.admin.upgrade(DRY),
};

const RULES: Record<string, Operation> = {
  'see the rules': ({ client }) => client.admin.access.rules(),
  'change a role': ({ client }) => client.admin.access.setRole('spare', ['read spare']),
  'give somebody a role': ({ client }) => client.admin.access.setRoles('cert:spare', ['caller']),
  'make a token': ({ client }) => client.admin.access.createToken('spare', { roles: ['caller'] }),
  'remove a rule': async ({ client, other, name }) => {
    await other.admin.access.setRoles(`cert:${name}`, ['caller']);
    await client.admin.access.remove('holder', `cert:${name}`);
  },
  'change the mode': ({ client }) => client.admin.access.setMode('enforce'),
  'ask what one may do': ({ client }) => client.admin.access.explain({ verb: 'read', path: '/' }),
  'ask what others may do': ({ client }) =>
    client.admin.access.explain({ verb: 'read', path: '/', identities: ['cert:ann'] }),
};

export const BY_SDK: Readonly<Record<string, Operation>> = {
  ...NODES,
  ...ROLL,
  ...OPERATORS,
  ...RULES,
};
