/**
 * Writes one of each kind of thing that a namespace can store, under a given name. Only commands and
 * methods that all builds since cluster version 12 have are used.
 */
import type { Client } from '../../../src/client/index.js';

export const AUDIT = { actor: 'operator', reason: 'fixture' };
/** The suffixes of each name's services. */
export const KINDS = ['', '-split', '-paused', '-undone', '-approved'];
const CENTURY_MS = 100 * 365 * 86_400_000;

/** Runs the arguments of a `rollcall` command, which are separated by spaces. */
type RunCli = (line: string) => Promise<unknown>;

export async function writeNodes(client: Client, name: string): Promise<void> {
  const path = `/config/${name}`;
  await client.put(path, 'old');
  await client.transact((t) => t.set(path, 'new ✓'), AUDIT);
  await client.put(`${path}/bytes`, Uint8Array.of(0, 12, 255));
  const acl = [{ scheme: 'world', id: 'anyone', permissions: 1 }];
  await client.create(`${path}/private`, 'read only', { acl });
  await client.create(`${path}/job-`, '', { sequential: true });
  await client.put(`/deleted-${name}`, 'gone');
  await client.transact((t) => t.delete(`/deleted-${name}`), AUDIT);
  await client.admin.setQuota(path, { maxNodes: 10, maxBytes: 1000 }, AUDIT);
}

export async function writeServices(client: Client, name: string, cli: RunCli): Promise<void> {
  const { admin } = client;
  const port = 8000 + name.length;
  const register = (service: string, id: string, address: string, tags = {}) =>
    client.register(
      service,
      { address, port, zone: 'east', weight: 7 },
      { id, static: true, tags },
    );
  for (const [i, kind] of KINDS.entries())
    for (const version of ['7', '8'])
      await register(name + kind, version, `127.0.${i}.${version}`, { version });
  const fields = { expected: '2', 'x-team': 'a "b"' };
  const setFields = (more: object) =>
    admin.setService(
      name,
      { policy: 'random', minimumHealthy: 20, fields: { ...fields, ...more } },
      AUDIT,
    );
  // Only version 12 accepts the first form.
  await setFields({ 'retry.maxAttempts': '2.5', failover: 'place' }).catch(() =>
    setFields({ 'retry.maxAttempts': '3', failover: 'oldest' }),
  );
  for (const id of ['drained', 'blocked', 'removed']) await register(name, id, `${id}.example`);
  await admin.drain(name, 'drained', { ...AUDIT, force: true });
  await admin.block(name, 'blocked', AUDIT);
  await client.deregister(name, 'removed', AUDIT);
  await admin.drainHost(`${name}-host`, { ...AUDIT, force: true });

  await admin.setService(`${name}-split`, { fields: { slowStartMs: '500' } }, AUDIT);
  await cli(`split ${name}-split version=8 --weight 12.5 --reason fixture`);
  for (const kind of ['undone', 'approved'])
    await cli(`services set ${name}-${kind} --require-rollout version=7`);
  for (const kind of ['paused', 'undone'])
    await cli(`rollout start ${name}-${kind} version=8 --steps 5,100 --every 1h --detach`);
  await cli(`rollout pause ${name}-paused`);
  await cli(`rollout undo ${name}-undone --reason fixture`);
}

export async function writeRules({ admin: { access } }: Client, name: string): Promise<void> {
  await access.setRole(name, ['read /config'], AUDIT);
  await access.createToken(`${name}-token`, { roles: [name], ttlMs: CENTURY_MS }, AUDIT);
  await access.createToken(`${name}-service`, { service: name }, AUDIT);
}
