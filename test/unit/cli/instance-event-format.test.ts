import { describe, expect, it } from 'vitest';
import {
  describeChange,
  describeTags,
  InstanceEventFormatter,
} from '../../../src/cli/instance-event-format.js';
import { asRevision } from '../../../src/common/model/id-types.js';
import { instance } from '../../support/builders/instance.js';

describe('formatting instance events as text lines', () => {
  const base = { time: 0, revision: 9, resync: false } as const;

  it('prints the address for a join, the changed field for a change, and the reason for a leave', () => {
    const formatter = new InstanceEventFormatter('web');
    const blue = instance();
    const draining = instance({ state: 'DRAINING' });
    const lines = [
      ...formatter.describe({ ...base, type: 'join', revision: 115, instance: blue }, '12:04:05'),
      ...formatter.describe(
        { ...base, type: 'change', revision: 116, instance: draining },
        '12:04:09',
      ),
      ...formatter.describe(
        { ...base, type: 'leave', revision: 117, instance: draining, reason: 'closed' },
        '12:04:09',
      ),
    ];
    expect(lines).toMatchInlineSnapshot(`
      [
        "12:04:05 join   web/blue       127.0.0.1:41873          rev 115",
        "12:04:09 change web/blue       DRAINING                 rev 116",
        "12:04:09 leave  web/blue       closed                   rev 117",
      ]
    `);
  });

  it('names the failing check in a change, and its recovery', () => {
    const check = { id: 'db', kind: 'http', status: 'critical', output: '503', since: 0 } as const;
    const failing = instance({ state: 'DOWN', checks: [check] });
    expect(describeChange(instance(), failing)).toBe('DOWN, db critical: 503');
    expect(describeChange(failing, instance())).toBe('UP, checks passing');
  });

  it('prints a snapshot as a header line followed by one line per instance', () => {
    const formatter = new InstanceEventFormatter('web');
    const instances = [instance({ id: 'a', state: 'STARTING' }), instance({ id: 'b' })];
    const lines = formatter.describe({ ...base, type: 'snapshot', instances }, 'now');
    expect(lines).toHaveLength(3);
    expect(lines[0]).toMatchInlineSnapshot(
      `"now      list   web            2 instances              rev 9"`,
    );
    expect(lines[1]).toContain('127.0.0.1:41873 STARTING');
  });

  it('`rollcall watch` marks a list that was resent after missed events, and warns when its data may be stale', () => {
    const formatter = new InstanceEventFormatter('web');
    const resyncSnapshot = { ...base, type: 'snapshot', instances: [], resync: true } as const;
    expect(formatter.describe(resyncSnapshot, 'now')[0]).toMatchInlineSnapshot(
      `"now      list   web            0 instances, after a resync rev 9"`,
    );
    const stale = { time: 0, revision: 9, type: 'stale', ageMs: 1600 } as const;
    expect(formatter.describe(stale, 'now')[0]).toMatchInlineSnapshot(
      `"now      stale  web            not recently confirmed by a leader: the data may be out of date rev 9"`,
    );
  });

  it('`rollcall watch` prints "up to date again" only after it has warned that its data was stale', () => {
    const formatter = new InstanceEventFormatter('web');
    const live = { time: 0, revision: 9, type: 'live' } as const;
    expect(formatter.describe(live, 'now')).toEqual([]);
    formatter.describe({ time: 0, revision: 9, type: 'stale', ageMs: 1600 }, 'now');
    expect(formatter.describe(live, 'now')[0]).toMatchInlineSnapshot(
      `"now      live   web            up to date again         rev 9"`,
    );
    expect(formatter.describe(live, 'now')).toEqual([]);
  });

  it('escapes control characters in instance fields', () => {
    const formatter = new InstanceEventFormatter('web');
    const maliciousInstance = instance({ address: '\u001b[2J' });
    const [line] = formatter.describe(
      { ...base, type: 'join', instance: maliciousInstance },
      'now',
    );
    expect(line).not.toContain('\u001b');
  });
});

describe('describing an instance change', () => {
  const before = instance();
  it.each([
    [{ state: 'DRAINING' as const }, 'DRAINING'],
    [{ weight: 50 }, 'weight 50'],
    [{ port: 80, zone: 'b' }, '127.0.0.1:80, zone b'],
    [{ address: '::1' }, '[::1]:41873'],
    [{ tags: { v: '2' } }, 'tags v=2'],
    [{ ports: { metrics: 9100 } }, 'ports metrics=9100'],
    [{ incarnation: asRevision(200) }, 'registered again'],
    [{}, 'UP'],
  ])('describes the instance change %o as "%s"', (fields, _summary) => {
    expect(describeChange(before, instance(fields))).toMatchSnapshot();
  });

  it('formats tags sorted by key, regardless of insertion order', () => {
    expect(describeTags({ b: '2', a: '1' })).toBe('a=1,b=2');
  });
});
