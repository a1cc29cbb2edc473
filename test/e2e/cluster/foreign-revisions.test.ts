/**
 * Tests that a client sees the new cluster's state after its cluster is replaced. All members are
 * killed and new ones start with empty data directories on the same ports, while the client
 * remembers its last revision. Covers a new cluster whose revision is lower than the client's, and
 * one whose revision is higher.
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
import { Consistency } from '../../../src/common/gen/index.js';
import { fromErrorDetail } from '../../../src/common/rpc/error-conversion.js';
import type { Method, Outgoing } from '../../../src/common/rpc/message-types.js';
import {
  CLUSTER_EPOCH_HEADER,
  codec,
  ERROR_TRAILER,
  services,
} from '../../../src/common/rpc/service-definitions.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { connectRaw } from '../../support/protocols/grpc/raw-stream.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import {
  buildPython,
  createWorkDir,
  hasCommand,
  Program,
  removeDir,
  runOrThrow,
} from '../../support/system/languages.js';
import { findPython } from '../../support/system/python.js';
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

interface EpochResponse<Message> {
  readonly message: Message;
  readonly clusterEpoch: string;
}

/** A plain gRPC client for one member of whichever cluster currently runs at the address. */
class RawClient {
  readonly #address: string;
  /**
   * Cluster epoch (the identifier of a cluster's revision history) that this client sends with each
   * call. Empty to send none.
   */
  readonly clusterEpoch: string;

  constructor(address: string, clusterEpoch = '') {
    this.#address = address;
    this.clusterEpoch = clusterEpoch;
  }

  /** Makes a unary call. Rejects with the decoded error if the call fails. */
  call<Req, Res>(method: Method<Req, Res>, message: Outgoing<Req>): Promise<EpochResponse<Res>> {
    const { path, requestSerialize, responseDeserialize } = method;
    const encoded = requestSerialize(message);
    const options = { deadline: Date.now() + WAIT_TIMEOUT_MS };
    return new Promise((resolve, reject) => {
      let clusterEpoch = '';
      connectRaw(this.#address)
        .makeUnaryRequest(
          path,
          (bytes: Buffer) => bytes,
          responseDeserialize,
          encoded,
          this.#headers(),
          options,
          (error, response) =>
            error ? reject(decodeError(error)) : resolve({ message: response!, clusterEpoch }),
        )
        .on('metadata', (metadata) => {
          clusterEpoch = String(metadata.get(CLUSTER_EPOCH_HEADER)[0]);
        });
    });
  }

  readFirstMessage<Req, Res>(method: Method<Req, Res>, message: Outgoing<Req>): Promise<Res> {
    const { path, requestSerialize, responseDeserialize } = method;
    const call = connectRaw(this.#address).makeServerStreamRequest(
      path,
      (bytes: Buffer) => bytes,
      responseDeserialize,
      requestSerialize(message),
      this.#headers(),
    );
    return new Promise((resolve, reject) => {
      call.on('error', (error: ServiceError) => reject(decodeError(error)));
      call.once('data', (firstMessage: Res) => {
        resolve(firstMessage);
        call.cancel();
      });
    });
  }

  #headers(): Metadata {
    const headers = new Metadata();
    if (this.clusterEpoch !== '') headers.set(CLUSTER_EPOCH_HEADER, this.clusterEpoch);
    return headers;
  }
}

function decodeError(error: ServiceError): unknown {
  const [detail] = error.metadata.get(ERROR_TRAILER);
  return Buffer.isBuffer(detail) ? fromErrorDetail(codec('ErrorDetail').decode(detail), '') : error;
}

/** Writes until the cluster's revision exceeds `revision`. */
async function advanceRevisionPast(caller: RawClient, revision: number): Promise<void> {
  const create = async () =>
    (await caller.call(Tree.Create, { path: '/n-', sequential: true })).message;
  while ((await create()).revision <= revision);
}

async function populate(caller: RawClient, value: string): Promise<void> {
  await caller.call(Tree.Create, { path: '/here', data: Buffer.from(value) });
  for (const port of [1, 2, 3])
    await caller.call(Catalog.Register, {
      service: value,
      port,
      address: '10.0.0.1',
      static: true,
    });
  await caller.call(Catalog.Register, { service: 'web', port: 1, address: value, static: true });
}

test(
  'plain gRPC calls with an old revision detect a replaced cluster, whether its revision is lower or higher',
  async () => {
    const cluster = await ProcessCluster.start({ members: 1 });
    const [address] = cluster.endpoints as [string];
    const originalClient = new RawClient(address);
    await advanceRevisionPast(originalClient, 100);
    await populate(originalClient, 'old');
    const listRequest = { path: '/', limit: 1 };
    const instances = { service: 'old', limit: 1 };
    const page = await originalClient.call(Tree.List, listRequest);
    const instancePage = await originalClient.call(Catalog.Instances, instances);
    const { revision } = page.message;
    const epochAwareClient = new RawClient(address, page.clusterEpoch);
    const epochUnawareClient = new RawClient(address);

    await cluster.killAll();
    await cluster.bootstrapNewCluster();
    await populate(epochUnawareClient, 'new');
    const watch = { path: '/here', afterRevision: revision };
    const subscribe = { service: 'new', afterRevision: revision };
    const resyncFlags = { resync: true, epochChanged: true };
    const expectNewClusterState = async (caller: RawClient) => {
      const { snapshot, clusterEpoch } = await caller.readFirstMessage(Tree.Watch, watch);
      expect(snapshot).toMatchObject(resyncFlags);
      expect(snapshot!.nodes[0]!.node!.data.toString()).toBe('new');
      expect(clusterEpoch).not.toBe(page.clusterEpoch);
      const subscribeResponse = await caller.readFirstMessage(Catalog.Subscribe, subscribe);
      expect(subscribeResponse.snapshot).toMatchObject(resyncFlags);
      expect(subscribeResponse.snapshot!.instances).toHaveLength(3);
    };
    const after = instancePage.message.nextAfter;
    for (const caller of [epochAwareClient, epochUnawareClient]) {
      await expectNewClusterState(caller);
      const nextPage = caller.call(Catalog.Instances, { ...instances, after });
      await expect(nextPage).rejects.toMatchObject({ code: 'WRONG_CLUSTER' });
      const readRequest = {
        path: '/here',
        consistency: Consistency.SESSION,
        minRevision: revision,
      };
      const response = caller.call(Tree.Get, readRequest);
      if (caller === epochAwareClient)
        await expect(response).rejects.toMatchObject({ code: 'WRONG_CLUSTER' });
      else expect((await response).message.node!.data.toString()).toBe('new');
    }

    await advanceRevisionPast(epochUnawareClient, revision);
    await expectNewClusterState(epochAwareClient);
    const stalePageCalls = [
      () => epochAwareClient.call(Tree.List, { ...listRequest, after: page.message.nextAfter }),
      () => epochAwareClient.call(Catalog.Instances, { ...instances, after }),
    ];
    for (const call of stalePageCalls)
      await expect(call()).rejects.toMatchObject({ code: 'WRONG_CLUSTER' });
  },
  TIMEOUT_MS,
);

/**
 * A client program to run while its cluster is replaced twice, and the output line that it must
 * print for the original cluster and for each replacement.
 */
interface ReconnectScenario {
  readonly command: (cluster: ProcessCluster) => readonly string[];
  readonly cwd?: string;
  readonly expectedLines: readonly [first: RegExp, below: RegExp, above: RegExp];
}

/**
 * Runs the client while the cluster is replaced twice, and returns its output. During the second
 * replacement the client is paused until the new cluster has passed the last revision that the
 * client saw.
 */
async function runAcrossReplacements({
  command,
  cwd,
  expectedLines,
}: ReconnectScenario): Promise<readonly string[]> {
  const cluster = await ProcessCluster.start({ members: 1, zookeeper: true });
  const caller = new RawClient(cluster.endpoints[0]!);
  await advanceRevisionPast(caller, 60);
  await populate(caller, 'first');
  const client = new Program(command(cluster), cwd ?? process.cwd());
  onTestFinished(() => client.kill());
  await client.until(expectedLines[0]);

  await cluster.killAll();
  await cluster.bootstrapNewCluster();
  await populate(caller, 'below');
  await client.until(expectedLines[1]);
  const { message } = await caller.call(Tree.Get, { path: '/here' });

  client.child.kill('SIGSTOP');
  await cluster.killAll();
  await cluster.bootstrapNewCluster();
  await populate(caller, 'above');
  await advanceRevisionPast(caller, message.revision + 100);
  client.child.kill('SIGCONT');
  await client.until(expectedLines[2]);
  return client.lines;
}

test(
  'a plain gRPC subscriber in Python tracks the instances across cluster replacements',
  async (context) => {
    const python = findPython();
    skipIfMissing(context, python === undefined ? 'not installed: python3-grpc-tools' : undefined);
    const cwd = createWorkDir();
    onTestFinished(() => removeDir(cwd));
    buildPython(cwd);
    const command = ({ endpoints }: ProcessCluster) => [
      python!,
      '-u',
      'subscribe.py',
      'web',
      ...endpoints,
    ];
    const expectedLines = [/first:1'\]$/, /below:1'\]$/, /above:1'\]$/] as const;
    const lines = await runAcrossReplacements({ command, cwd, expectedLines });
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

  async function expectReconnects(program: (members: string) => readonly string[]): Promise<void> {
    const lines = await runAcrossReplacements({
      command: ({ members }) => program(`127.0.0.1:${members[0]!.zookeeperPort}`),
      expectedLines: [/^first$/, /^below$/, /^above$/],
    });
    expect(lines).toEqual(['first', 'expired', 'below', 'expired', 'above']);
  }

  test(
    'kazoo sees its session expire and continues with the replacement cluster',
    async (context) => {
      const hasKazoo = hasCommand(`${PYTHON} && ${PYTHON} -c 'import kazoo'`);
      skipIfMissing(context, hasKazoo ? undefined : 'not installed: kazoo (package python3-kazoo)');
      await expectReconnects((members) => [PYTHON, '-B', join(PROGRAMS, 'returning.py'), members]);
    },
    TIMEOUT_MS,
  );

  test(
    'the ZooKeeper C client sees its session expire and continues with the replacement cluster',
    async (context: TestContext) => {
      const isAvailable = hasCommand('gcc') && existsSync('/usr/include/zookeeper/zookeeper.h');
      skipIfMissing(
        context,
        isAvailable ? undefined : 'not installed: gcc and the headers of libzookeeper-mt-dev',
      );
      const dir = createWorkDir();
      onTestFinished(() => removeDir(dir));
      const flags = '-std=gnu11 -Wall -Werror -DTHREADED -I/usr/include/zookeeper';
      runOrThrow(`gcc ${flags} -o client ${PROGRAMS}/returning.c -lzookeeper_mt`, { cwd: dir });
      await expectReconnects((members) => [join(dir, 'client'), members]);
    },
    TIMEOUT_MS,
  );

  test(
    'the ZooKeeper Java client sees its session expire and continues with the replacement cluster',
    async (context) => {
      skipIfMissing(context, findMissingJavaTools());
      const java = ['java', ...FAST_STARTUP_FLAGS, '-cp', classPath(compiled!.dir), 'Returning'];
      await expectReconnects((members) => [...java, members]);
    },
    TIMEOUT_MS,
  );
});
