/**
 * The SDK operations that the permission matrix runs for every grant. Each leaves the cluster
 * usable for the next.
 */

import type { Client } from '../../../../src/client/index.js';
import { isRollcallError } from '../../../../src/common/model/errors.js';

export interface OperationContext {
  readonly client: Client;
  /** A second client with full permissions, used for setup. */
  readonly admin: Client;
  /** A unique name for the nodes and instances that the operation creates. */
  readonly name: string;
}

/**
 * An operation under test. Resolves with a summary of the visible results if they depend on
 * permissions, and rejects with DENIED if it is not allowed.
 */
export type Operation = (context: OperationContext) => Promise<unknown>;

const INSTANCE_ADDRESS = { address: '10.0.0.1', port: 80 };
const OPEN_ACL = [{ scheme: 'world', id: 'anyone', permissions: 31 }];
const DRY_RUN = { dryRun: true };

/**
 * Summarizes a filtered list: "all" for several names, the name itself for one, and "none" for
 * none.
 */
function summarizeVisible(names: readonly string[]): string {
  return names.length > 1 ? 'all' : (names[0] ?? 'none');
}

async function firstItem<T>(items: AsyncIterable<T>): Promise<T | undefined> {
  for await (const item of items) return item;
  return undefined;
}

/** Runs `action` while an instance registered by the admin client exists. */
async function withForeignInstance(
  { admin, name }: OperationContext,
  action: (id: string) => Promise<unknown>,
): Promise<void> {
  await using instance = await admin.register('web', INSTANCE_ADDRESS, { id: name });
  await action(instance.id);
}

const NODE_OPERATIONS: Record<string, Operation> = {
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
  'watch nodes': ({ client }) => firstItem(client.watch('/config', { scope: 'subtree' })),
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
  'delete a node': async ({ client, admin, name }) => {
    await admin.create(`/config/${name}-old`);
    await client.delete(`/config/${name}-old`);
  },
  'delete nodes with all below': async ({ client, admin, name }) => {
    await admin.create(`/config/${name}-olds/a`, '', { parents: true });
    await client.delete(`/config/${name}-olds`, { recursive: true });
  },
  'see an access list': ({ client }) => client.acl('/config/limits'),
  'set an access list': ({ client }) => client.setAcl('/config/limits', OPEN_ACL),
  'change nodes together': ({ client, name }) =>
    client.transact((t) => t.create(`/config/${name}-one`).set('/config/limits', '3')),
  'change what was checked': ({ client, name }) =>
    client.transact((t) =>
      t.check('/config/limits', { exists: true }).create(`/config/${name}-two`),
    ),
  'hold a lock': ({ client, name }) => client.lock(`/config/${name}-lock`).run(async () => {}),
};

const CATALOG_OPERATIONS: Record<string, Operation> = {
  'list services': async ({ client }) =>
    summarizeVisible((await client.services()).map((item) => item.service)),
  'list instances': ({ client }) => client.instances('web'),
  'list those of another service': ({ client }) => client.instances('db'),
  discover: async ({ client }) => {
    await using discovery = client.discover('web');
    await discovery.ready();
  },
  register: async ({ client, name }) =>
    (await client.register('web', INSTANCE_ADDRESS, { id: name })).close(),
  'register in another service': async ({ client, name }) =>
    (await client.register('db', INSTANCE_ADDRESS, { id: name })).close(),
  "change and end one's own": async ({ client, name }) => {
    await using registration = await client.register('web', INSTANCE_ADDRESS, {
      id: name,
      shutdownTimeoutMs: 0,
    });
    await registration.set({ weight: 50 });
    await registration.shutdown();
  },
  "hear who ended one's own": async ({ client, admin, name }) => {
    await using registration = await client.register('web', INSTANCE_ADDRESS, {
      id: `${name}-ended`,
    });
    await admin.deregister('web', registration.id);
    for await (const { state } of registration.states()) if (state === 'DEREGISTERED') return;
    throw new Error(`the deregistration was not received; state is ${registration.state}`);
  },
  'register without a session': async ({ client, name }) =>
    (await client.register('web', INSTANCE_ADDRESS, { id: name, static: true })).close(),
  'take over an id': (context) =>
    withForeignInstance(context, async (id) =>
      (
        await context.client.register(
          'web',
          { ...INSTANCE_ADDRESS, port: 81 },
          { id, takeover: true },
        )
      ).close(),
    ),
  'take over a static id': async ({ client, admin, name }) => {
    await admin.register('web', INSTANCE_ADDRESS, { id: `${name}-static`, static: true });
    const options = { id: `${name}-static`, takeover: true };
    await (await client.register('web', { ...INSTANCE_ADDRESS, port: 81 }, options)).close();
  },
  "end another's instance": (context) =>
    withForeignInstance(context, (id) => context.client.deregister('web', id)),
  'end it as a node': (context) =>
    withForeignInstance(context, (id) => context.client.delete(`/services/web/${id}`)),
};

const OPERATOR_OPERATIONS: Record<string, Operation> = {
  'see who left': ({ client }) => client.admin.departures('web'),
  'see settings': ({ client }) => client.admin.service('web'),
  'change settings': ({ client }) => client.admin.setService('web', { minimumHealthy: 0 }),
  drain: ({ client, name }) => client.admin.drain('web', name, { force: true }),
  'drain another service': ({ client, name }) => client.admin.drain('db', name, { force: true }),
  undrain: async ({ client, admin, name }) => {
    await admin.admin.drain('web', `${name}-drained`, { force: true });
    await client.admin.undrain('web', `${name}-drained`);
  },
  'see who is drained': async ({ client }) =>
    summarizeVisible([...new Set((await client.admin.overrides()).map((item) => item.service))]),
  'list sessions': ({ client }) => firstItem(client.admin.sessions()),
  'revoke a session': async ({ client, admin }) => {
    await using session = await admin.session();
    await client.admin.revokeSession(session.id);
  },
  'list quotas': async ({ client }) =>
    summarizeVisible((await client.admin.quotas()).map((item) => item.path)),
  'set a quota': ({ client }) => client.admin.setQuota('/config', { maxNodes: 10_000 }),
  'erase what a node held': ({ client }) =>
    client.admin.purgeHistory('/config/limits').catch((error) => {
      // An authorized client gets NO_NODE, because there is no history to purge.
      if (!isRollcallError(error, 'NO_NODE')) throw error;
    }),
  'see the audit': ({ client }) => firstItem(client.admin.audit()),
  'change members': ({ client }) => client.admin.setVoters(3, DRY_RUN),
  upgrade: ({ client }) => client.admin.upgrade(DRY_RUN),
};

const ACCESS_RULE_OPERATIONS: Record<string, Operation> = {
  'see the rules': ({ client }) => client.admin.access.rules(),
  'change a role': ({ client }) => client.admin.access.setRole('spare', ['read spare']),
  'assign a role': ({ client }) => client.admin.access.setRoles('cert:spare', ['caller']),
  'make a token': ({ client }) => client.admin.access.createToken('spare', { roles: ['caller'] }),
  'remove a rule': async ({ client, admin, name }) => {
    await admin.admin.access.setRoles(`cert:${name}`, ['caller']);
    await client.admin.access.remove('holder', `cert:${name}`);
  },
  'change the mode': ({ client }) => client.admin.access.setMode('enforce'),
  'ask what one may do': ({ client }) => client.admin.access.explain({ verb: 'read', path: '/' }),
  'ask what others may do': ({ client }) =>
    client.admin.access.explain({ verb: 'read', path: '/', identities: ['cert:ann'] }),
};

export const SDK_OPERATIONS: Readonly<Record<string, Operation>> = {
  ...NODE_OPERATIONS,
  ...CATALOG_OPERATIONS,
  ...OPERATOR_OPERATIONS,
  ...ACCESS_RULE_OPERATIONS,
};
