/**
 * Tests that a client that returns to a replaced cluster gets the state of the new one. All members
 * are killed and new ones start with empty data directories on the same ports, once with revisions
 * below those of the old cluster and once above, while the clients keep their old revisions.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Metadata, type ServiceError } from '@grpc/grpc-js';
import {
  afterAll,
  beforeAll,
  describe,
  expect,
  onTestFinished,
  type TestContext,
  test,
} from 'vitest';
import { codec, ERROR_TRAILER, HISTORY_HEADER, services } from '../../../src/rpc/definitions.js';
import { fromErrorDetail } from '../../../src/rpc/failure.js';
import type { Method, Outgoing } from '../../../src/rpc/message-types.js';
import { TestCluster } from '../../support/cluster.js';
import {
  createWorkDir,
  findCommands,
  findProgram,
  hasCommand,
  Program,
  readCodeBlocks,
  removeDir,
  runOrThrow,
  writeFileIn,
} from '../../support/languages.js';
import { skipIfMissing } from '../../support/needs.js';
import { findPython } from '../../support/python.js';
import { connectRaw } from '../../support/raw-stream.js';
import {
  classPath,
  compilePrograms,
  FAST_STARTUP_FLAGS,
  findMissingJavaTools,
} from '../../support/zookeeper/java.js';

const { Tree, Catalog } = services;
const PROGRAMS = fileURLToPath(new URL('../../support/programs/zookeeper', import.meta.url));
const PYTHON = '/usr/bin/python3';
const TIMEOUT_MS = 120_000;

interface Answer<Message> {
  readonly message: Message;
  readonly history: string;
}

/** A plain gRPC client for one member of whichever cluster currently runs at the address. */
class Caller {
  readonly #address: string;
  /** The cluster epoch that this client knows. It is sent with each call. */
  readonly history: string;

  constructor(address: string, history = '') {
    this.#address = address;
    this.history = history;
  }

  /** Makes a unary call. Rejects with the decoded error if the call fails. */
  ask<Req, Res>(method: Method<Req, Res>, message: Outgoing<Req>): Promise<Answer<Res>> {
    const { path, requestSerialize, responseDeserialize } = method;
    const encoded = requestSerialize(message);
    const options = { deadline: Date.now() + 10_000 };
    return new Promise((resolve, reject) => {
      let history = '';
      connectRaw(this.#address)
        .makeUnaryRequest(
          path,
          (bytes: Buffer) => bytes,
          responseDeserialize,
          encoded,
          this.#headers(),
          options,
          (error, answer) =>
            error ? reject(reasonOf(error)) : resolve({ message: answer!, history }),
        )
        .on('metadata', (metadata) => {
          history = String(metadata.get(HISTORY_HEADER)[0]);
        });
    });
  }

  first<Req, Res>(method: Method<Req, Res>, message: Outgoing<Req>): Promise<Res> {
    const { path, requestSerialize, responseDeserialize } = method;
    const call = connectRaw(this.#address).makeServerStreamRequest(
      path,
      (bytes: Buffer) => bytes,
      responseDeserialize,
      requestSerialize(message),
      this.#headers(),
    );
    return new Promise((resolve, reject) => {
      call.on('error', (error: ServiceError) => reject(reasonOf(error)));
      call.once('data', (first: Res) => {
        resolve(first);
        call.cancel();
      });
    });
  }

  #headers(): Metadata {
    const headers = new Metadata();
    if (this.history !== '') headers.set(HISTORY_HEADER, this.history);
    return headers;
  }
}

function reasonOf(error: ServiceError): unknown {
  const [detail] = error.metadata.get(ERROR_TRAILER);
  return Buffer.isBuffer(detail) ? fromErrorDetail(codec('ErrorDetail').decode(detail), '') : error;
}

/** Writes until the cluster's revision exceeds `revision`. */
async function grow(caller: Caller, revision: number): Promise<void> {
  const create = async () =>
    (await caller.ask(Tree.Create, { path: '/n-', sequential: true })).message;
  while ((await create()).revision <= revision);
}

async function fill(caller: Caller, value: string): Promise<void> {
  await caller.ask(Tree.Create, { path: '/here', data: Buffer.from(value) });
  for (const port of [1, 2, 3])
    await caller.ask(Catalog.Register, { service: value, port, address: '10.0.0.1', static: true });
  await caller.ask(Catalog.Register, { service: 'web', port: 1, address: value, static: true });
}

test(
  'plain gRPC calls with an old revision detect a replaced cluster, whether its revision is lower or higher',
  async () => {
    const cluster = await TestCluster.start({ members: 1 });
    const [address] = cluster.endpoints as [string];
    const first = new Caller(address);
    await grow(first, 100);
    await fill(first, 'old');
    const list = { path: '/', limit: 1 };
    const instances = { service: 'old', limit: 1 };
    const page = await first.ask(Tree.List, list);
    const rollPage = await first.ask(Catalog.Instances, instances);
    const { revision } = page.message;
    const knowing = new Caller(address, page.history);
    const unknowing = new Caller(address);

    await cluster.killAll();
    await cluster.bootstrapNewCluster();
    await fill(unknowing, 'new');
    const watch = { path: '/here', afterRevision: revision };
    const subscribe = { service: 'new', afterRevision: revision };
    const anew = { resync: true, epochChanged: true };
    const expectTruth = async (caller: Caller) => {
      const { snapshot, clusterEpoch } = await caller.first(Tree.Watch, watch);
      expect(snapshot).toMatchObject(anew);
      expect(snapshot!.nodes[0]!.node!.data.toString()).toBe('new');
      expect(clusterEpoch).not.toBe(page.history);
      const roll = await caller.first(Catalog.Subscribe, subscribe);
      expect(roll.snapshot).toMatchObject(anew);
      expect(roll.snapshot!.instances).toHaveLength(3);
    };
    const after = rollPage.message.nextAfter;
    for (const caller of [knowing, unknowing]) {
      await expectTruth(caller);
      const rest = caller.ask(Catalog.Instances, { ...instances, after });
      await expect(rest).rejects.toMatchObject({ code: 'WRONG_CLUSTER' });
      const read = { path: '/here', consistency: 1, minRevision: revision };
      const answer = caller.ask(Tree.Get, read);
      if (caller === knowing) await expect(answer).rejects.toMatchObject({ code: 'WRONG_CLUSTER' });
      else expect((await answer).message.node!.data.toString()).toBe('new');
    }

    await grow(unknowing, revision);
    await expectTruth(knowing);
    const mixed = [
      () => knowing.ask(Tree.List, { ...list, after: page.message.nextAfter }),
      () => knowing.ask(Catalog.Instances, { ...instances, after }),
    ];
    for (const ask of mixed) await expect(ask()).rejects.toMatchObject({ code: 'WRONG_CLUSTER' });
  },
  TIMEOUT_MS,
);

/**
 * A client program that prints what it sees, and the output lines expected for each of the three
 * clusters.
 */
interface Arriving {
  readonly command: (cluster: TestCluster) => readonly string[];
  readonly cwd?: string;
  readonly told: readonly [first: RegExp, below: RegExp, above: RegExp];
}

/**
 * Runs the client while the cluster is replaced twice, and returns its output. During the second
 * replacement the client is paused until the new cluster has passed the last revision that the
 * client saw.
 */
async function arrive({ command, cwd, told }: Arriving): Promise<readonly string[]> {
  const cluster = await TestCluster.start({ members: 1, zookeeper: true });
  const caller = new Caller(cluster.endpoints[0]!);
  await grow(caller, 60);
  await fill(caller, 'first');
  const client = new Program(command(cluster), cwd ?? process.cwd());
  onTestFinished(() => client.kill());
  await client.until(told[0]);

  await cluster.killAll();
  await cluster.bootstrapNewCluster();
  await fill(caller, 'below');
  await client.until(told[1]);
  const { message } = await caller.ask(Tree.Get, { path: '/here' });

  client.child.kill('SIGSTOP');
  await cluster.killAll();
  await cluster.bootstrapNewCluster();
  await fill(caller, 'above');
  await grow(caller, message.revision + 100);
  client.child.kill('SIGCONT');
  await client.until(told[2]);
  return client.lines;
}

test(
  'the Python example in docs/guides/without-sdk.md tracks the instances across cluster replacements',
  async (context) => {
    const python = findPython();
    skipIfMissing(context, python === undefined ? 'not installed: python3-grpc-tools' : undefined);
    const cwd = createWorkDir();
    onTestFinished(() => removeDir(cwd));
    const blocks = readCodeBlocks('docs/guides/without-sdk.md');
    runOrThrow(findCommands(blocks, 'grpc_tools').replace('python3', python!), { cwd });
    writeFileIn(cwd, 'subscribe.py', findProgram(blocks, 'subscribe.py'));
    const command = ({ endpoints }: TestCluster) => [
      python!,
      '-u',
      'subscribe.py',
      'web',
      ...endpoints,
    ];
    const told = [/first:1'\]$/, /below:1'\]$/, /above:1'\]$/] as const;
    const lines = await arrive({ command, cwd, told });
    for (const line of lines) expect(line).not.toMatch(/first.*below|below.*above|first.*above/);
  },
  TIMEOUT_MS,
);

describe('ZooKeeper clients after a cluster replacement', () => {
  let compiled: ReturnType<typeof compilePrograms> | undefined;
  beforeAll(() => {
    if (findMissingJavaTools() === undefined) compiled = compilePrograms();
  }, TIMEOUT_MS);
  afterAll(() => compiled?.remove());

  async function expectArrival(program: (members: string) => readonly string[]): Promise<void> {
    const lines = await arrive({
      command: ({ members }) => program(`127.0.0.1:${members[0]!.zookeeperPort}`),
      told: [/^first$/, /^below$/, /^above$/],
    });
    expect(lines).toEqual(['first', 'expired', 'below', 'expired', 'above']);
  }

  test(
    'kazoo sees its session expire and continues with the replacement cluster',
    async (context) => {
      const hasKazoo = hasCommand(`${PYTHON} && ${PYTHON} -c 'import kazoo'`);
      skipIfMissing(context, hasKazoo ? undefined : 'not installed: kazoo (package python3-kazoo)');
      await expectArrival((members) => [PYTHON, '-B', join(PROGRAMS, 'returning.py'), members]);
    },
    TIMEOUT_MS,
  );

  test(
    'the ZooKeeper C client sees its session expire and continues with the replacement cluster',
    async (context: TestContext) => {
      const isHere = hasCommand('gcc') && existsSync('/usr/include/zookeeper/zookeeper.h');
      skipIfMissing(
        context,
        isHere ? undefined : 'not installed: gcc and the headers of libzookeeper-mt-dev',
      );
      const folder = createWorkDir();
      onTestFinished(() => removeDir(folder));
      const flags = '-std=gnu11 -Wall -Werror -DTHREADED -I/usr/include/zookeeper';
      runOrThrow(`gcc ${flags} -o client ${PROGRAMS}/returning.c -lzookeeper_mt`, { cwd: folder });
      await expectArrival((members) => [join(folder, 'client'), members]);
    },
    TIMEOUT_MS,
  );

  test(
    'the ZooKeeper Java client sees its session expire and continues with the replacement cluster',
    async (context) => {
      skipIfMissing(context, findMissingJavaTools());
      const java = ['java', ...FAST_STARTUP_FLAGS, '-cp', classPath(compiled!.dir), 'Returning'];
      await expectArrival((members) => [...java, members]);
    },
    TIMEOUT_MS,
  );
});
