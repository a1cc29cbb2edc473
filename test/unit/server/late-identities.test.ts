/**
 * Tests authentication after a connection is open: new identities apply from the next request on,
 * and to open watches.
 */
import { describe, expect, it } from 'vitest';
import { validateIdentities } from '../../../src/codec/command.js';
import { IDENTITIES_MAX, TEXT_BYTES_MAX } from '../../../src/model/limits.js';
import { mentioning } from '../../support/errors.js';
import { set } from '../../support/state/driver.js';
import { ANN, begin, everything, join } from './closed-nodes.js';

describe('changing the identities of a connection', () => {
  it('new identities apply from the next request on, not to earlier requests', () => {
    const { solo } = begin();
    const client = join(solo, []);
    const early = [client.read('/a/closed'), client.write(set('/a/closed', 'early'))];
    client.attachment.identify(ANN);
    const late = [client.read('/a/closed'), client.write(set('/a/closed', 'late'))];
    client.attachment.identify([]);
    const last = client.write(set('/a/closed', 'last'));
    solo.turn();
    expect(client.deliveries[0]).toMatchObject({ answer: { type: 'denied' } });
    expect(client.take()).toEqual([
      `${early[0]} absent`,
      `${early[1]} DENIED`,
      `${late[0]} there`,
      `${late[1]} set`,
      `${last} DENIED`,
    ]);
  });

  it('open watches are filtered by the current identities of the connection', () => {
    const { solo, admin } = begin();
    const client = join(solo, []);
    client.watch('/a');
    solo.turn();
    const change = (text: string) => {
      admin.write(set('/a/closed', text));
      solo.turn();
      return everything(client).includes(text);
    };
    expect(change('first')).toBe(false);
    client.attachment.identify(ANN);
    expect(change('second')).toBe(true);
    client.attachment.identify([]);
    expect(change('third')).toBe(false);
  });
});

describe('identities', () => {
  it('identities are limited in number and length to what a log entry can hold', () => {
    const all = Array.from({ length: IDENTITIES_MAX }, () => `x:${'y'.repeat(TEXT_BYTES_MAX - 2)}`);
    expect(validateIdentities(all)).toBeUndefined();
    expect(validateIdentities([...all, 'x:y'])).toEqual(
      mentioning(`${IDENTITIES_MAX + 1}`, `${IDENTITIES_MAX}`),
    );
    expect(validateIdentities([`${all[0]}y`])).toMatchInlineSnapshot(
      `"too large: identity has more than 1024 bytes"`,
    );
  });
});
