/**
 * The revocation matrix. For each way in which a right ends, every stream, blocking query, pending
 * write, session and registration loses it as docs/reference/access-control.md says. The columns
 * of one row share a member and a credential, which keeps the matrix cheap.
 */
import { expect, onTestFinished } from 'vitest';
import { connect } from '../client/connect.js';
import { poll } from '../regions/region.js';
import { type RevocationCluster, startRevocationCluster, TIMEOUT_MS } from './cluster.js';
import type { Credential, Effect, Ending } from './endings.js';
import {
  type Holder,
  MARKER,
  READERS,
  REGISTERED,
  REGISTRATIONS,
  RELAYED,
  type ReaderState,
  type RegistrationKind,
  WATCHED,
  WRITERS,
} from './holders.js';

/** The documented bound for "immediately". */
export const REVOCATION_MS = 5_000;

/** The kinds that are still there after `REVOCATION_MS`. */
const REMAINING_KINDS: Readonly<Record<Effect, readonly RegistrationKind[]>> = {
  revoked: [],
  leaked: ['agent', 'session'],
  narrowed: ['session'],
  expired: ['stream', 'agent', 'session', 'consul'],
  outdated: ['stream', 'agent', 'session', 'ttl', 'consul'],
  none: ['stream', 'agent', 'session', 'ttl', 'consul'],
};

/** The kinds that are still there after their timeout. A valid credential would renew them. */
const FINAL_KINDS: Readonly<Partial<Record<Effect, readonly RegistrationKind[]>>> = {
  leaked: [],
  expired: ['consul'],
  outdated: ['consul'],
};

/** Opens each column that the credential can use, in turn, and returns the results by name. */
async function openAll<Column, Result>(
  columns: Readonly<Record<string, Column>>,
  open: (column: Column, name: string) => Promise<Result> | undefined,
): Promise<readonly (readonly [string, Result])[]> {
  const opened: [string, Result][] = [];
  for (const [name, column] of Object.entries(columns)) {
    const result = open(column, name);
    if (result !== undefined) opened.push([name, await result]);
  }
  return opened;
}

export async function writeWatched({ admin }: RevocationCluster, service: string, id: string) {
  await admin.register(service, { address: '10.0.0.1', port: id.length }, { id, static: true });
  if (service === WATCHED) await admin.put(`/kv/${WATCHED}`, id);
}

/** Lists the registrations that exist. A suspect has lost its session, so it is left out. */
async function listRegistrations({ admin }: RevocationCluster): Promise<string[]> {
  const { instances } = await admin.instances(REGISTERED);
  const nodes = (await admin.get('/ephemeral-node')) ? ['ephemeral-node'] : [];
  return [
    ...instances.flatMap(({ id, suspect }) => (suspect ? [] : id.split('@')[0]!)),
    ...nodes,
  ].sort();
}

async function register(holder: Holder) {
  let port = 8_000;
  const opened = await openAll(REGISTRATIONS, ([, open], id) =>
    open(holder, { service: REGISTERED, id, address: '10.0.0.2', port: port++ }),
  );
  const ids = opened.map(([id]) => id).sort();
  await poll(() => listRegistrations(holder.cluster)).toEqual(ids);
  return (kinds: readonly RegistrationKind[]) =>
    ids.filter((id) => kinds.includes(REGISTRATIONS[id]![0]));
}

/** Registers a client that gets a new token with the change. Returns a check that it never left. */
async function registerRenewing({ admin, listeners }: RevocationCluster, credential: Credential) {
  let token = credential.token!;
  const client = connect(listeners.grpc, { token: () => token, learnMembers: false });
  onTestFinished(() => client.close());
  // Its heartbeats follow the real clock, so its timeout must exceed all advances of the member's.
  const options = { sessionTimeoutMs: 5 * TIMEOUT_MS };
  await client.register('renewing', { address: '10.0.0.3', port: 80 }, options);
  const view = await admin.discover('renewing').ready();
  const counts = new Set<number>();
  view.subscribe(({ instances }) => counts.add(instances.filter(({ suspect }) => !suspect).length));
  token = credential.newToken!;
  return async () => {
    await client.put('/renewed', '');
    expect(await admin.admin.departures('renewing')).toEqual([]);
    expect([...counts]).toEqual([1]);
  };
}

export type Readers = readonly (readonly [string, () => ReaderState])[];

export async function expectReaders(
  cluster: RevocationCluster,
  readers: Readers,
  expected: ReaderState,
) {
  await cluster.advanceUntil(
    () => readers.every(([, getState]) => getState() === expected),
    REVOCATION_MS,
  );
  const states = readers.map(([name, getState]) => `${name}: ${getState()}`);
  expect(states).toEqual(readers.map(([name]) => `${name}: ${expected}`));
}

/** Checks one row. The relays, an agent and an importing region, take most of its time. */
export async function checkEnding({ effect, grant }: Ending, hasRelays: boolean): Promise<void> {
  const cluster = await startRevocationCluster();
  const { admin, time } = cluster;
  for (const service of [WATCHED, RELAYED]) await writeWatched(cluster, service, 'first');
  const credential = await grant(cluster);
  const holder = {
    cluster,
    agent: hasRelays ? await cluster.startAgent() : undefined,
    token: credential.token,
  };
  const selectRegistrations = await register(holder);
  const expectRenewed = credential.newToken && (await registerRenewing(cluster, credential));
  const writers = await openAll(WRITERS, (open, name) => open(holder, name));
  const readers = await openAll(READERS, (open) => open(holder));

  await credential.change();
  const changedAtMs = time.nowMs();
  await Promise.all(writers.map(([, complete]) => complete()));
  await writeWatched(cluster, WATCHED, MARKER);
  // An agent and an importer have their own copy, and learn of the change a moment later.
  if (effect === 'none') {
    await time.advance(REVOCATION_MS);
    await writeWatched(cluster, RELAYED, MARKER);
  }
  const readerState = effect === 'none' ? 'notified' : 'ended';
  await expectReaders(cluster, readers, readerState);
  const written = [];
  for (const [name] of writers) if (await admin.get(`/kv/${name}`)) written.push(name);
  expect(written).toEqual(effect === 'none' ? writers.map(([name]) => name) : []);

  await time.advance(Math.max(0, changedAtMs + REVOCATION_MS - time.nowMs()));
  expect(await listRegistrations(cluster)).toEqual(selectRegistrations(REMAINING_KINDS[effect]));
  // An SDK client that reconnected would have been notified by now.
  await expectReaders(cluster, readers, readerState);
  const finalKinds = FINAL_KINDS[effect];
  if (finalKinds === undefined) return;
  await time.advance(TIMEOUT_MS);
  // An agent keeps the instances of a token that has expired, but not of one that is denied.
  const isKeptByAgent = effect !== 'leaked' && !credential.staysValid;
  const kinds = isKeptByAgent ? [...finalKinds, 'agent' as const] : finalKinds;
  await poll(() => listRegistrations(cluster)).toEqual(selectRegistrations(kinds));
  if (expectRenewed) await expectRenewed();
}
