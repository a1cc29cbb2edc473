/**
 * When too many instances fall silent at once, their sessions end as always, and they stay on the roll as suspects: until
 * their servers or others come, an operator says otherwise, or a quarter of an hour has passed.
 */
import { describe, expect, it } from 'vitest';
import { decodeInstance, servicePath } from '../../../src/codec/instance.js';
import type { CommandBody } from '../../../src/types/command.js';
import type { SessionId } from '../../../src/types/ids.js';
import { rootOf } from '../../../src/types/namespace.js';
import type { TreeNode } from '../../../src/types/node.js';
import { nameOf } from '../../../src/types/path.js';
import { create, register } from '../../support/tree/driver.js';
import { Solo, type TestClient } from './support.js';

type Server = TestClient & { readonly name: string; readonly session: SessionId };

/** Servers with a session each, which they keep alive as long as they are among the living. */
class Fleet {
  readonly solo = Solo.led();
  readonly living = new Set<Server>();
  #touches = 0;
  #secrets = 0;

  start(service: string, ids: string, namespace = ''): Server[] {
    return [...ids].map((id) => {
      const server = Object.assign(this.connect(namespace), { name: `${service}/${id}` });
      this.living.add(server);
      server.write(register(service, id, { port: id.charCodeAt(0) }), 1);
      this.solo.turn();
      return server;
    });
  }

  connect(namespace: string) {
    return this.solo.connectSession(++this.#secrets, 0, namespace === '' ? {} : { namespace });
  }

  /** They fall silent together, and their sessions end. */
  kill(...servers: readonly Server[]): void {
    for (const server of servers) this.living.delete(server);
    this.pass(2_600);
  }

  pass(ms: number): void {
    for (let left = ms; left > 0; left -= 500) {
      const number = ++this.#touches;
      for (const server of this.living) server.submit({ type: 'touch', number });
      this.solo.pass(Math.min(500, left), 50);
    }
  }

  ask(body: CommandBody): void {
    this.solo.connect().write(body);
    this.solo.turn();
  }

  /** Ids of a service, a question mark behind each suspect. */
  roll(service = 'web'): string {
    return this.nodes(servicePath(service))
      .map((node) => `${nameOf(node.path)}${decodeInstance(node)?.suspect ? '?' : ''}`)
      .join('');
  }

  nodes(path: string): readonly TreeNode[] {
    const all = { limit: 1_000, bytesMax: 1_000_000, withData: true };
    return this.solo.core.tree.children(path, all)?.nodes ?? [];
  }
}

describe('a loss', () => {
  it.each([
    ['of no more than 30 % is believed', 'abcdefghij', 3, 'defghij'],
    ['of more is doubted', 'abcdefghij', 4, 'a?b?c?d?efghij'],
    ['of two is believed, whatever they were', 'ab', 2, ''],
    ['of a whole service of three is doubted', 'abc', 3, 'a?b?c?'],
  ])('%s', (_, ids, lost, roll) => {
    const fleet = new Fleet();
    fleet.start('other', 'abcdefghijklmnopqrstuvwxyz');
    const servers = fleet.start('web', ids);
    fleet.kill(...servers.slice(0, lost));
    expect(fleet.roll()).toBe(roll);
  });

  it('that comes bit by bit brings back those who were believed dead before', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcdefghij');
    fleet.kill(...servers.slice(0, 2));
    expect(fleet.roll()).toBe('cdefghij');
    fleet.kill(...servers.slice(2, 4));
    fleet.pass(1_500);
    expect(fleet.roll()).toBe('a?b?c?d?efghij');
  });

  it('of those who came after a smaller one never takes them off: they replace nobody any more', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcdefg');
    fleet.kill(servers[0]!);
    const newcomers = fleet.start('web', 'xyz');
    const before = fleet.nodes(servicePath('web')).map(({ stat }) => stat.createRevision);
    fleet.kill(...newcomers);
    fleet.pass(1_500);
    expect(fleet.roll()).toBe('a?bcdefgx?y?z?');
    const since = fleet.nodes(servicePath('web')).map(({ stat }) => stat.createRevision);
    expect(since.slice(1)).toEqual(before);
  });

  it('that takes one who had just come back counts those who have taken places all the same', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcdefghij');
    fleet.kill(servers[0]!);
    fleet.kill(servers[1]!);
    const back = fleet.start('web', 'b');
    fleet.start('web', 'xy');
    // Five of ten are gone, and two others are there.
    fleet.kill(...back, ...servers.slice(2, 5));
    expect(fleet.roll()).toBe('fghijxy');
  });

  it('within more than a minute is none of many', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcdefghij');
    fleet.kill(...servers.slice(0, 2));
    fleet.pass(60_000);
    fleet.kill(...servers.slice(2, 4));
    expect(fleet.roll()).toBe('efghij');
  });

  it('of services of one is doubted when they are too many of all', () => {
    const fleet = new Fleet();
    const servers = [...'abcdefghij'].flatMap((service) => fleet.start(service, 'x'));
    fleet.kill(...servers.slice(0, 4));
    expect(['a', 'd', 'e'].map((service) => fleet.roll(service))).toEqual(['x?', 'x?', 'x']);
  });

  it('takes locks with it', () => {
    const fleet = new Fleet();
    fleet.ask(create('/lock'));
    const servers = fleet.start('web', 'abc');
    servers[0]!.write(create('/lock/a', { nodeKind: 'ephemeral' }), 2);
    fleet.solo.turn();
    fleet.kill(...servers);
    expect(fleet.nodes('/lock')).toEqual([]);
    expect(fleet.roll()).toBe('a?b?c?');
  });

  it('whose places others have taken meanwhile is a change of servers', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcdefghij');
    for (let i = 0; i < 5; i++) {
      fleet.kill(servers[i]!);
      fleet.start('web', `${i}`);
    }
    expect(fleet.roll()).toBe('01234fghij');
  });
});

describe('what is no loss of many', () => {
  it('is one server that comes and goes, however often', () => {
    const fleet = new Fleet();
    fleet.start('web', 'abcdefghi');
    for (let i = 0; i < 8; i++) fleet.kill(...fleet.start('web', 'x'));
    expect(fleet.roll()).toBe('abcdefghi');
  });

  it('is a static instance, which nobody hears of anyway', () => {
    const fleet = new Fleet();
    for (const id of 'abcdefg') fleet.ask(register('web', id, { isStatic: true }));
    fleet.kill(...fleet.start('web', 'xyz'));
    expect(fleet.roll()).toBe('abcdefg');
  });

  it('is a fleet that is closed, and whom an operator takes off', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcdef');
    for (const server of servers.slice(0, 3)) server.write({ kind: 'closeSession' }, 2);
    for (const { session } of servers.slice(3))
      fleet.ask({ kind: 'revokeSession', session, who: 'ann', why: '' });
    fleet.pass(2_600);
    expect(fleet.roll()).toBe('');
  });
});

describe('everything at once', () => {
  it('stays, in all namespaces, and comes back when it does', () => {
    const fleet = new Fleet();
    fleet.ask({ kind: 'createNamespace', name: 'staging', who: 'ann', why: '' });
    const inside = fleet.start('web', 'ab', 'staging');
    fleet.kill(...fleet.start('web', 'ab'), ...fleet.start('api', 'a'), ...inside);
    const staging = `${rootOf('staging')}/web`;
    const rolls = () => ['web', 'api', staging].map((service) => fleet.roll(service));
    expect(rolls()).toEqual(['a?b?', 'a?', 'a?b?']);
    fleet.start('web', 'ab');
    fleet.start('api', 'a');
    fleet.start('web', 'ab', 'staging');
    fleet.pass(2_000);
    expect(rolls()).toEqual(['ab', 'a', 'ab']);
    expect([...fleet.solo.core.tree.keepers()]).toEqual([]);
  });
});

describe('a suspect', () => {
  const lost = (ids = 'abcd') => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcdefghij');
    fleet.kill(...servers.filter(({ name }) => ids.includes(name.at(-1)!)));
    return fleet;
  };

  it('is one no more when its server is back', () => {
    const fleet = lost();
    fleet.start('web', 'ac');
    expect(fleet.roll()).toBe('ab?cd?efghij');
  });

  it('goes when as many others have come', () => {
    const fleet = lost();
    fleet.start('web', 'a123');
    fleet.pass(2_000);
    expect(fleet.roll()).toBe('123aefghij');
  });

  it('stays while they are fewer', () => {
    const fleet = lost();
    fleet.start('web', '123');
    fleet.pass(2_000);
    expect(fleet.roll()).toBe('123a?b?c?d?efghij');
  });

  it('goes by the word of an operator, with all of its service', () => {
    const fleet = lost();
    fleet.ask({ kind: 'dropSuspects', service: 'web', who: 'ann', why: 'rack 7 is off' });
    expect(fleet.roll()).toBe('efghij');
    const { tree } = fleet.solo.core;
    const why = { who: 'ann', why: 'rack 7 is off' };
    expect(tree.audit({ before: 0 as never, limit: 9 }).entries).toMatchObject([why]);
    expect(tree.departures('web', 'a').at(-1)).toMatchObject({ reason: 'deregistered', ...why });
  });

  it('goes after a quarter of an hour, as expired', () => {
    const fleet = lost();
    fleet.pass(890_000);
    expect(fleet.roll()).toBe('a?b?c?d?efghij');
    fleet.pass(15_000);
    expect(fleet.roll()).toBe('efghij');
    expect(fleet.solo.core.tree.departures('web', 'a').at(-1)!.reason).toBe('expired');
    expect(fleet.solo.core.tree.sessionCount).toBe(6);
  });
});
