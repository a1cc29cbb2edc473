/**
 * Tests authentication after a connection is open: new identities apply from the next request on,
 * and to open watches.
 */
import { describe, expect, it } from 'vitest';
import { validateIdentities } from '../../../../src/common/codec/command-field-codecs.js';
import { IDENTITIES_BYTES_MAX, IDENTITIES_MAX } from '../../../../src/common/codec/limits.js';
import { TEXT_BYTES_MAX } from '../../../../src/common/model/limits.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { set } from '../../../support/state/driver.js';
import { ANN, connectAs, serializeDeliveries, setUpAclFixture } from './acl-fixture.js';

describe('changing the identities of a connection', () => {
  it('new identities apply from the next request on, not to earlier requests', () => {
    const { solo } = setUpAclFixture();
    const client = connectAs(solo, []);
    const requestsBefore = [client.read('/a/closed'), client.write(set('/a/closed', 'early'))];
    client.attachment.identify(ANN);
    const requestsAfter = [client.read('/a/closed'), client.write(set('/a/closed', 'late'))];
    client.attachment.identify([]);
    const finalWrite = client.write(set('/a/closed', 'last'));
    solo.turn();
    expect(client.deliveries[0]).toMatchObject({ result: { type: 'denied' } });
    expect(client.takeDeliveries()).toEqual([
      `${requestsBefore[0]} absent`,
      `${requestsBefore[1]} DENIED`,
      `${requestsAfter[0]} there`,
      `${requestsAfter[1]} set`,
      `${finalWrite} DENIED`,
    ]);
  });

  it('open watches are filtered by the current identities of the connection', () => {
    const { solo, admin } = setUpAclFixture();
    const client = connectAs(solo, []);
    client.watch('/a');
    solo.turn();
    const writeAndCheckDelivered = (text: string) => {
      admin.write(set('/a/closed', text));
      solo.turn();
      return serializeDeliveries(client).includes(text);
    };
    expect(writeAndCheckDelivered('first')).toBe(false);
    client.attachment.identify(ANN);
    expect(writeAndCheckDelivered('second')).toBe(true);
    client.attachment.identify([]);
    expect(writeAndCheckDelivered('third')).toBe(false);
  });
});

describe('identities', () => {
  it('identities are limited in number and length to what a log entry can hold', () => {
    const maxIdentities = Array.from(
      { length: IDENTITIES_MAX },
      () => `x:${'y'.repeat(IDENTITIES_BYTES_MAX / IDENTITIES_MAX - 2)}`,
    );
    expect(validateIdentities(maxIdentities)).toBeUndefined();
    expect(validateIdentities([...maxIdentities, 'x:y'])).toEqual(
      mentioning(`${IDENTITIES_MAX + 1}`, `${IDENTITIES_MAX}`),
    );
    expect(validateIdentities([...maxIdentities.slice(1), `${maxIdentities[0]}y`])).toEqual(
      mentioning(`${IDENTITIES_BYTES_MAX}`),
    );
    expect(validateIdentities(['y'.repeat(TEXT_BYTES_MAX)])).toBeUndefined();
    expect(validateIdentities(['y'.repeat(TEXT_BYTES_MAX + 1)])).toMatchInlineSnapshot(
      `"too large: identity has more than 1024 bytes"`,
    );
  });
});
