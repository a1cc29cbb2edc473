/** Tests which unauthorized connection is evicted when a connection limit is reached. */
import { describe, expect, it } from 'vitest';
import { UnauthorizedConnections } from '../../../src/admission/unauthorized-connections.js';

function strangersOf(...places: readonly string[]): UnauthorizedConnections<string> {
  const strangers = new UnauthorizedConnections<string>();
  places.forEach((place, i) => void strangers.add(place, `${place}${i}`));
  return strangers;
}

const takeAll = (strangers: UnauthorizedConnections<string>, count: number) =>
  Array.from({ length: count }, () => strangers.takeOldest());

describe('eviction of unauthorized connections', () => {
  it('the oldest unauthorized connection of the address with the most connections is evicted first', () => {
    expect(takeAll(strangersOf('a', 'b', 'b', 'a', 'b'), 2)).toEqual(['b1', 'b2']);
  });

  it('a flood from one address never evicts the only connection of another address', () => {
    const strangers = strangersOf('small', ...Array.from({ length: 100 }, () => 'flood'));
    for (let i = 0; i < 10_000; i++) {
      strangers.add('flood', `more${i}`);
      expect(strangers.takeOldest()).not.toBe('small0');
    }
  });

  it('a connection that has closed or become authorized is not evicted', () => {
    const strangers = strangersOf('a', 'a', 'b');
    strangers.delete('a', 'a0');
    strangers.delete('a', 'a0');
    expect(takeAll(strangers, 3)).toEqual(['a1', 'b2', undefined]);
  });

  it('eviction shifts to a new address after a flood moves there', () => {
    const strangers = strangersOf(...Array.from({ length: 200 }, () => 'first'));
    for (let i = 0; i < 300; i++) strangers.add('second', `second${i}`);
    // Of the 200 and 300 connections, about 75 of each should remain.
    const gone = takeAll(strangers, 350).filter((one) => one?.startsWith('second'));
    expect(Math.abs(gone.length - 225)).toBeLessThan(64);
  });
});
