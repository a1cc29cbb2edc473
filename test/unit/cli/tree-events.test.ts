/**
 * Tests the output of `rollcall tree watch`: readable text lines, and one JSON object with fixed
 * fields per changed node.
 */
import { describe, expect, it } from 'vitest';
import { createTreeEventFormatter, toTreeEventRows } from '../../../src/cli/commands/tree/watch.js';
import type { TreeNode, WatchEvent } from '../../../src/client/index.js';
import { asRevision, NO_SESSION } from '../../../src/common/model/id-types.js';

const RECEIVED_AT = { time: new Date(2026, 0, 2, 14, 2, 11).getTime(), revision: 12 };

function node(path: string, data: string): TreeNode {
  const revision = asRevision(12);
  return {
    path,
    data: Buffer.from(data),
    stat: {
      createRevision: revision,
      modifyRevision: revision,
      childrenRevision: revision,
      createTime: 0,
      modifyTime: 0,
      version: 3,
      createCount: 0,
      aclVersion: 0,
      owner: NO_SESSION,
      dataLength: data.length,
      childCount: 0,
      kind: 'persistent',
      ttlMs: 0,
      ordinal: 0,
      sequence: 0,
      incarnation: asRevision(0),
    },
  };
}

function change(type: 'created' | 'changed' | 'deleted', cause: 'client' | 'reap'): WatchEvent {
  const changedNode = node('/a', 'new');
  return {
    type: 'change',
    revision: 12,
    changes: [{ type, path: changedNode.path, node: changedNode, cause }],
  };
}

const formatEvents = (events: WatchEvent[]) => {
  const print = createTreeEventFormatter('/a');
  return events.flatMap((event) => print(event, RECEIVED_AT).map(({ text }) => text));
};

describe('tree events as text lines', () => {
  it('a tree event line shows the time, type, path, data and revision', () => {
    expect(formatEvents([change('changed', 'client')])).toEqual([
      '14:02:11 changed  /a  new  rev 12',
    ]);
  });

  it('`tree watch` prints a deleted node without its data, and with the cause unless a client deleted it', () => {
    expect(formatEvents([change('deleted', 'reap')])).toEqual([
      '14:02:11 deleted  /a  (reap)  rev 12',
    ]);
  });

  it('a snapshot is printed with its nodes, and flagged when it is a resync after missed events', () => {
    const snapshot = { type: 'snapshot', revision: 12, nodes: [node('/a', 'x')] } as const;
    const [header, line] = formatEvents([{ ...snapshot, resync: true }]);
    expect(header).toMatchInlineSnapshot(`"14:02:11 snapshot /a  1 node, after a resync  rev 12"`);
    expect(line).toMatch(/^ +\/a {2}x {2}rev 12$/);
  });

  it('`tree watch` prints "up to date again" only after it has warned that its data was stale', () => {
    const live = { type: 'live', revision: 13 } as const;
    const stale = { type: 'stale', ageMs: 1_600 } as const;
    expect(formatEvents([live])).toEqual([]);
    expect(formatEvents([stale, live])).toHaveLength(2);
    expect(formatEvents([stale, live, live])).toHaveLength(2);
  });
});

describe('tree events as JSON rows', () => {
  it('each changed node becomes one JSON row with the time and revision', () => {
    const [row] = toTreeEventRows(change('created', 'client'), RECEIVED_AT);
    expect(row).toEqual({
      type: 'created',
      time: new Date(RECEIVED_AT.time).toISOString(),
      revision: 12,
      path: '/a',
      data: 'new',
      encoding: 'utf8',
      version: 3,
      owner: 0,
      cause: 'client',
    });
  });

  it('the JSON row of a snapshot has the resync flag only after missed events', () => {
    const snapshot = { type: 'snapshot', revision: 12, nodes: [] } as const;
    expect(toTreeEventRows({ ...snapshot, resync: true }, RECEIVED_AT)[0]).toHaveProperty(
      'marked',
      true,
    );
    expect(toTreeEventRows({ ...snapshot, resync: false }, RECEIVED_AT)[0]).not.toHaveProperty(
      'marked',
    );
  });
});
