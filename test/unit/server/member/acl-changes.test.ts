/** Tests that a watch agrees with a new one after any changes of ACLs (guarantee W11). */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { WatchScope, WatchStart } from '../../../../src/server/member/member-api.js';
import { create, set } from '../../../support/state/driver.js';
import { ANN, annOnlyAcl, connectAs, setAcl, setUpAclFixture } from './acl-fixture.js';

const PATHS = ['/a', '/a/open', '/a/open/leaf', '/a/closed'];

/** Keeps a copy of the watched nodes as the SDK does: it resumes the watch after a denial. */
function createWatcher(solo, path: string, scope: WatchScope, identities: string[] = []) {
  const nodes = new Map<string, string>();
  let start: WatchStart['start'] = 'snapshot';
  let client: ReturnType<typeof connectAs> | undefined;
  const watcher = {
    snapshotCount: 0,
    disconnect() {
      client?.attachment.close('local');
      client = undefined;
    },
    read() {
      if (client === undefined) {
        client = connectAs(solo, identities);
        client.submit({ type: 'watch', id: 1, timeoutMs: 0, watch: 1, path, scope, start });
      }
      for (let i = 0; i < 4; i++) solo.turn();
      for (const delivery of client.deliveries.splice(0)) {
        if (delivery.type === 'failure' || delivery.type === 'evicted') {
          watcher.disconnect();
          return 'denied';
        }
        if (delivery.type === 'snapshot') {
          watcher.snapshotCount++;
          nodes.clear();
          for (const node of delivery.nodes) nodes.set(node.path, node.data.join());
          start = delivery.revision;
        } else if (delivery.type === 'events') {
          for (const event of delivery.batch.events) nodes.set(event.path, event.data.join());
          start = delivery.batch.revision;
        }
      }
      return Object.fromEntries(nodes);
    },
  };
  return watcher;
}

it('a live or resumed watch has what a new watch gets, after any changes of ACLs and data', async () => {
  const step = fc.record({
    action: fc.constantFrom('hide', 'open', 'write', 'disconnect', 'compare'),
    path: fc.constantFrom(...PATHS),
  });
  const scopes = fc.constantFrom<WatchScope>('node', 'children', 'subtree');
  const steps = fc.array(step, { maxLength: 20, size: 'max' });
  const property = fc.property(scopes, steps, (scope, steps) => {
    const { solo, admin } = setUpAclFixture();
    admin.write(create('/a/open/leaf'));
    const watcher = createWatcher(solo, '/a', scope);
    const compare = () => {
      // The first read may return a denial that has been lifted since.
      watcher.read();
      expect(watcher.read()).toEqual(createWatcher(solo, '/a', scope).read());
    };
    compare();
    for (const [index, { action, path }] of steps.entries()) {
      if (action === 'compare') compare();
      else if (action === 'disconnect') watcher.disconnect();
      else if (action === 'write') admin.write(set(path, `v${index}`));
      else admin.write(setAcl(path, action === 'hide' ? annOnlyAcl : []));
      solo.turn();
    }
    compare();
  });
  await fc.assert(property, { numRuns: 60 });
});

it('a new ACL causes no resync outside its scope, or for a client whose access is unchanged', () => {
  const { solo, admin } = setUpAclFixture();
  const watchers = [createWatcher(solo, '/a', 'node'), createWatcher(solo, '/a', 'subtree', ANN)];
  for (const watcher of watchers) watcher.read();
  admin.write(setAcl('/a/open', annOnlyAcl));
  for (const watcher of watchers) watcher.read();
  expect(watchers.map(({ snapshotCount }) => snapshotCount)).toEqual([1, 1]);
});

it('a watch that resumes from before more changes of ACLs than the member retains gets a resync', () => {
  const { solo, admin } = setUpAclFixture();
  const watcher = createWatcher(solo, '/a', 'children');
  admin.write(create('/b'));
  expect(watcher.read()).toHaveProperty(['/a/open']);
  watcher.disconnect();
  admin.write(setAcl('/a/open', annOnlyAcl));
  for (let i = 0; i < 1_100; i++) {
    admin.write(setAcl('/b', i % 2 === 0 ? annOnlyAcl : []));
    if (i % 100 === 0) solo.turn();
  }
  expect(watcher.read()).toEqual({});
});
