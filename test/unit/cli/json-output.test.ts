/** Checks that the JSON output fields that scripts depend on stay exactly as documented. */
import { describe, expect, it } from 'vitest';
import { toInstanceJson, toMemberJson, toWatchEventJson } from '../../../src/cli/json-output.js';
import { instance } from '../../support/builders/instance.js';

const TIME = new Date('2026-01-02T12:04:09.120Z');
const INSTANCE_FIELDS = [
  'id',
  'sequence',
  'address',
  'port',
  'protocol',
  'url',
  'weight',
  'zone',
  'tags',
  'state',
  'revision',
  'ports',
  'host',
];

describe('JSON rows', () => {
  it('a JSON member row contains exactly the documented fields', () => {
    const member = {
      id: '00ff',
      name: 'ada',
      address: '127.0.0.1:8655',
      role: 'leader',
      term: 4,
      commitIndex: 118,
      appliedIndex: 117,
      pid: 4711,
      disk: 'ok',
      voter: true,
      peerAuth: 'required',
      version: 'not promised',
    };
    expect(Object.keys(toMemberJson(member))).toEqual([
      'id',
      'name',
      'address',
      'role',
      'term',
      'commitIndex',
      'appliedIndex',
      'pid',
      'disk',
      'voter',
      'peerAuth',
    ]);
  });

  it('a JSON instance row contains exactly the documented fields, with tags as an object', () => {
    const row = toInstanceJson(instance({ tags: { role: 'primary' } }));
    expect(Object.keys(row)).toEqual(INSTANCE_FIELDS);
    expect(row.tags).toEqual({ role: 'primary' });
  });
});

describe('JSON lines of `rollcall watch`', () => {
  const base = { time: TIME.getTime(), revision: 118, resync: false } as const;

  it('a JSON watch line starts with the fields type, time and revision', () => {
    const line = toWatchEventJson({ ...base, type: 'join', instance: instance() });
    expect(JSON.stringify(line)).toMatch(
      /^\{"type":"join","time":"2026-01-02T12:04:09.120Z","revision":118,"instance":\{"id":"blue"/,
    );
  });

  it('a JSON watch line for a leave event includes the reason', () => {
    const line = toWatchEventJson({
      ...base,
      type: 'leave',
      instance: instance(),
      reason: 'expired',
    });
    expect(line).toMatchObject({ type: 'leave', reason: 'expired' });
  });

  it('a JSON watch line for a snapshot keeps the order of the instances', () => {
    const instances = [instance({ id: 'b' }), instance({ id: 'a' })];
    const line = toWatchEventJson({ ...base, type: 'snapshot', instances });
    expect(line).toMatchObject({ instances: [{ id: 'b' }, { id: 'a' }] });
    expect(line).not.toHaveProperty('marked');
  });

  it('after missed events, `rollcall watch -o json` prints one snapshot flagged as a resync instead of the individual changes', () => {
    const resyncBase = { ...base, resync: true };
    expect(toWatchEventJson({ ...resyncBase, type: 'snapshot', instances: [] })).toMatchObject({
      resync: true,
    });
    expect(toWatchEventJson({ ...resyncBase, type: 'join', instance: instance() })).toBeUndefined();
  });

  it('JSON watch lines for stale and live events contain only type, time and revision', () => {
    const { time, revision } = base;
    const lines = [
      toWatchEventJson({ time, revision, type: 'stale', ageMs: 1600 }),
      toWatchEventJson({ time, revision, type: 'live' }),
    ];
    for (const line of lines) expect(Object.keys(line!)).toEqual(['type', 'time', 'revision']);
  });
});
