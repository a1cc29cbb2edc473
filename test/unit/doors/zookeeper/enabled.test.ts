/** Whom the nodes of a service show as not `enabled` while two versions share the users, whatever changes and in any order. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeInstance, SERVICES_ROOT, servicePath } from '../../../../src/codec/instance.js';
import { encodeSettings } from '../../../../src/codec/settings.js';
import { Enabled } from '../../../../src/doors/zookeeper/enabled.js';
import { fieldsOf, splitOf, unweighted } from '../../../../src/roll/split.js';
import { statFrom } from '../../../../src/rpc/convert.js';
import type { Delivery, Request, Service, Sink } from '../../../../src/server/service.js';
import type { EventType, TreeEvent } from '../../../../src/types/event.js';
import { asRevision, asSessionId } from '../../../../src/types/ids.js';
import type { TreeNode } from '../../../../src/types/node.js';
import { NO_SETTINGS } from '../../../../src/types/settings.js';
import { instanceNode } from '../../../support/instance.js';

const WEB = servicePath('web');
const READER = asSessionId(7);

/** A tree with one service, of which a member tells as it does any other caller. */
class Rig {
  readonly nodes = new Map<string, TreeNode>();
  /** Paths that callers were told of since they were looked at last. */
  told: string[] = [];
  readonly enabled: Enabled;
  #sink: Sink | undefined;
  readonly #watches = new Map<number, string>();
  #later: (() => void)[] = [];
  #revision = 1;
  #fields: Record<string, string> = {};

  constructor() {
    const attach = (_: unknown, sink: Sink) => {
      this.#sink = sink;
      return { submit: (requests: readonly Request[]) => requests.forEach(this.#take), close() {} };
    };
    const ports = { defer: (act: () => void) => this.#later.push(act), after: () => () => {} };
    const fault = (error: unknown) => {
      throw error;
    };
    const service = { attach } as unknown as Service;
    this.enabled = new Enabled({ service, fault, ports: ports as never }, (paths) => {
      this.told.push(...paths);
    });
    this.enabled.begin();
    this.#settle();
  }

  split(weight: number | undefined): void {
    this.#fields =
      weight === undefined ? {} : fieldsOf({ tag: 'version', value: '8', weight, seed: 's' });
    this.#revision++;
    this.#tell('changed', this.#web);
  }

  /** Undefined: it leaves. */
  put(id: string, fields: { readonly version: string; readonly isUp: boolean } | undefined): void {
    const modifyRevision = asRevision(++this.#revision);
    const state = fields?.isUp === false ? 'DOWN' : 'UP';
    const tags = { version: fields?.version ?? '' };
    const node = instanceNode({ service: 'web', id, state, tags }, { modifyRevision });
    const before = this.nodes.get(node.path);
    if (fields !== undefined) this.nodes.set(node.path, node);
    else if (!this.nodes.delete(node.path)) return;
    const type = before === undefined ? 'created' : 'changed';
    this.#tell(fields === undefined ? 'deleted' : type, node);
  }

  /** Ids that callers find enabled, and those that they should. */
  get shown() {
    const seen = [...this.nodes.values()].filter((node) => {
      const shown = this.enabled.shown(node.path, { type: 'node', node }, READER);
      return JSON.parse(String(Buffer.from((shown as { node: TreeNode }).node.data))).enabled;
    });
    const all = [...this.nodes.values()].map((node) => decodeInstance(node)!);
    const called = unweighted(all, splitOf({ fields: this.#fields }));
    const isUp = called.filter(({ state }) => state === 'UP');
    return { seen: seen.map(({ path }) => decodeInstance(this.nodes.get(path)!)!.id), isUp };
  }

  get #web(): TreeNode {
    const data = encodeSettings({ ...NO_SETTINGS, fields: this.#fields });
    const modifyRevision = asRevision(this.#revision);
    return { path: WEB, data, stat: { ...statFrom(undefined), modifyRevision, version: 1 } };
  }

  #take = (request: Request): void => {
    if (request.type === 'unwatch') this.#watches.delete(request.watch);
    if (request.type !== 'watch') return;
    const { watch, path } = request;
    this.#watches.set(watch, path);
    const nodes = path === SERVICES_ROOT ? [this.#web] : [...this.nodes.values()];
    const parts = { complete: true, marked: true, isForeign: false, restarted: false };
    const revision = asRevision(this.#revision);
    this.#later.push(() => this.#deliver({ type: 'snapshot', watch, nodes, revision, ...parts }));
  };

  #tell(type: EventType, node: TreeNode): void {
    const revision = asRevision(this.#revision);
    const event: TreeEvent = { ...node, type, revision, ordinal: 0, cause: 'client', aclId: 0 };
    const top = node.path === WEB ? SERVICES_ROOT : WEB;
    for (const [watch, path] of this.#watches)
      if (path === top)
        this.#deliver({ type: 'events', watch, batch: { revision, events: [event] } as never });
    this.#settle();
  }

  #deliver(delivery: Delivery): void {
    this.#sink!.deliver([delivery]);
  }

  #settle(): void {
    for (let act = this.#later.shift(); act; act = this.#later.shift()) act();
  }
}

const put = fc.record({
  id: fc.constantFrom('a', 'b', 'c', 'd', 'e'),
  fields: fc.option(fc.record({ version: fc.constantFrom('7', '8'), isUp: fc.boolean() }), {
    nil: undefined,
  }),
});
const split = fc.record({
  weight: fc.option(fc.constantFrom(0, 10, 40, 60, 100), { nil: undefined }),
});

test('are those that callers without weights are not to call', () => {
  fc.assert(
    fc.property(fc.array(fc.oneof({ weight: 4, arbitrary: put }, split)), (steps) => {
      const rig = new Rig();
      for (const step of steps) {
        if ('id' in step) rig.put(step.id, step.fields);
        else rig.split(step.weight);
        const { seen, isUp } = rig.shown;
        expect(seen).toEqual(isUp.map(({ id }) => id));
      }
    }),
  );
});

test('are told of when that changes, but not when they are gone', () => {
  const rig = new Rig();
  for (const [id, version] of [
    ['a', '7'],
    ['b', '8'],
    ['c', '8'],
  ] as const)
    rig.put(id, { version, isUp: true });
  rig.split(0);
  expect(rig.told.splice(0)).toEqual([`${WEB}/b`, `${WEB}/c`]);
  rig.put('b', undefined);
  expect(rig.told).toEqual([]);
  rig.put('a', undefined);
  expect(rig.told).toEqual([`${WEB}/c`]);
});
