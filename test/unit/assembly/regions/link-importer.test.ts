/** The importer in virtual time, between the SDK's watch and a real state machine. */

import { expect, test } from 'vitest';
import { SERVICE_COPIES_MAX } from '../../../../src/assembly/regions/limits.js';
import { LinkImporter } from '../../../../src/assembly/regions/link-importer.js';
import type { RemoteClient } from '../../../../src/assembly/regions/remote-region.js';
import type { SnapshotCheck } from '../../../../src/client/api/internal.js';
import { TreeWatch } from '../../../../src/client/core/watch.js';
import type * as wire from '../../../../src/common/gen/index.js';
import { RollcallError } from '../../../../src/common/model/errors.js';
import { createLag } from '../../../support/builders/lag.js';
import { TestTime } from '../../../support/client/test-time.js';
import { copy, RegionDriver } from '../../../support/state/regions.js';

const CONNECTION = { clusterEpoch: 'c.1', startWatch() {}, stopWatch() {}, checkStaleness() {} };
const { data } = copy('w');

class Link {
  readonly time = new TestTime();
  readonly driver = RegionDriver.create();
  watch!: TreeWatch;
  writeCount = 0;
  /** The error of the requests that verify the remote cluster. */
  verifyError: RollcallError | undefined;
  isLoading = false;
  #revision = 0;
  #importer: LinkImporter | undefined;

  static async start(): Promise<Link> {
    const link = new Link();
    link.time.every(200, () => link.#importer?.tick());
    await link.changeLeader();
    link.sendSnapshot(['w1']);
    await link.time.advance(200);
    return link;
  }

  get stored() {
    return this.driver.tree.regions.getImport('/', 'west', 'web')!;
  }

  async changeLeader(): Promise<void> {
    const { time, driver } = this;
    const client = {
      admin: {
        regions: async () => {
          if (this.verifyError !== undefined) throw this.verifyError;
          return { local: 'west', clusterId: 'c' };
        },
      },
      isLoading: () => this.isLoading,
      watchExports: (_: string, checkSnapshot: SnapshotCheck) => {
        this.watch = new TreeWatch(CONNECTION, '/services/web', { checkSnapshot });
        return this.watch;
      },
      reportLag() {},
      close() {},
    } as unknown as RemoteClient;
    this.#importer?.close();
    this.#importer = new LinkImporter(driver.tree.regions.listLinks('/')[0]!, {
      time,
      connect: async () => client,
      getImport: () => this.stored,
      getLag: () => createLag(),
      listCopies: () => driver.tree.regions.listCopies('/', 'west', 'web'),
      write: async (batch) => {
        this.writeCount++;
        driver.apply({ ...driver.toUpdate('west', {}), ...batch });
      },
      onError: (error) => expect.unreachable(String(error)),
    });
    await time.advance(200);
  }

  sendSnapshot(ids: readonly string[], complete = true): void {
    const nodes = ids.map((id) => ({ node: { path: `/services/web/${id}`, data } }));
    const revision = ++this.#revision;
    this.watch.receive({
      snapshot: { nodes, revision, complete },
    } as unknown as wire.WatchResponse);
    if (complete) this.watch.confirm(revision);
  }
}

test('copies become stale 10 s after the last confirmation, however often the leader changes', async () => {
  const link = await Link.start();
  link.watch.markStale(1_500);
  for (let i = 0; i < 8; i++) {
    await link.time.advance(800);
    await link.changeLeader();
  }
  expect(link.stored.state).toBe('current');
  await link.time.advance(800);
  expect(link.stored).toMatchObject({ state: 'stale', copies: 1 });
});

test('a remote that loses its leader every second causes no write', async () => {
  const link = await Link.start();
  for (let i = 0; i < 30; i++) {
    link.watch.markStale(500);
    await link.time.advance(500);
    link.sendSnapshot(['w1']);
    await link.time.advance(500);
  }
  expect([link.writeCount, link.stored.state]).toEqual([1, 'current']);
});

test.for([true, false])(
  'after a request times out, the link keeps its watch only if a snapshot is loading: %s',
  async (isLoading) => {
    const link = await Link.start();
    await link.changeLeader();
    link.sendSnapshot(['w2'], false);
    link.isLoading = isLoading;
    link.verifyError = new RollcallError('TIMEOUT', 'no response');
    await link.time.advance(5_000);
    expect(link.watch.isEnded).toBe(!isLoading);
    expect(link.stored.error).toBe(isLoading ? '' : link.verifyError.message);
  },
);

test('500 remote changes in a second are merged into at most 40 writes', async () => {
  const link = await Link.start();
  link.writeCount = 0;
  for (let i = 0; i < 500; i++) {
    link.sendSnapshot([`n${i}`]);
    await link.time.advance(2);
  }
  expect(link.writeCount).toBeLessThanOrEqual(40);
  await link.time.advance(30);
  expect(link.driver.endpoints()).toEqual(['@west:n499']);
});

test('a snapshot of a million instances is abandoned at the limit, and the copies stay', async () => {
  const link = await Link.start();
  let sent = 0;
  for (; sent < 1_000_000 && !link.watch.isEnded; sent += 1_000)
    link.sendSnapshot(
      Array.from({ length: 1_000 }, (_, i) => String(sent + i)),
      false,
    );
  expect(sent).toBe(SERVICE_COPIES_MAX + 1_000);
  await link.time.advance(11_000);
  expect(link.stored).toMatchObject({
    state: 'stale',
    copies: 1,
    error: expect.stringContaining('more than 5000'),
  });
});
