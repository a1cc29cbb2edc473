/**
 * Tests read index rounds. One round runs at a time, and its result counts only for reads that were
 * requested before it started (rule R8).
 */
import { describe, expect, it } from 'vitest';
import { asIndex } from '../../../src/model/id-types.js';
import { ReadIndexRounds } from '../../../src/server/clients/read-scheduler.js';

class Fixture {
  readonly startedRoundIds: number[] = [];
  readonly results: string[] = [];
  readonly rounds = new ReadIndexRounds((id) => void this.startedRoundIds.push(id), 150);

  request(name: string): void {
    this.rounds.enqueue((index) => void this.results.push(`${name} ${index}`));
  }
}

describe('read index rounds', () => {
  it('a read index round is shared by all reads requested before it started', () => {
    const { rounds, results, startedRoundIds } = new Fixture();
    rounds.enqueue((index) => results.push(`a ${index}`));
    rounds.enqueue((index) => results.push(`b ${index}`));
    expect(rounds.startNext(0)).toBe(true);
    expect(startedRoundIds).toHaveLength(1);
    rounds.onResponse(startedRoundIds[0]!, asIndex(7), asIndex(7));
    expect(results).toEqual(['a 7', 'b 7']);
  });

  it('reads requested after a ReadIndex round has started wait for the next round and share it', () => {
    const fixture = new Fixture();
    fixture.request('a');
    fixture.rounds.startNext(0);
    fixture.request('b');
    fixture.request('c');
    expect(fixture.rounds.startNext(1)).toBe(false);
    fixture.rounds.onResponse(fixture.startedRoundIds[0]!, asIndex(7), asIndex(7));
    expect(fixture.results).toEqual(['a 7']);
    expect(fixture.rounds.startNext(2)).toBe(true);
    fixture.rounds.onResponse(fixture.startedRoundIds[1]!, asIndex(9), asIndex(9));
    expect(fixture.results).toEqual(['a 7', 'b 9', 'c 9']);
  });

  it('a ReadIndex round without a response is retried under a new ID', () => {
    const fixture = new Fixture();
    fixture.request('a');
    fixture.rounds.startNext(0);
    fixture.rounds.retry(149);
    expect(fixture.startedRoundIds).toHaveLength(1);
    fixture.rounds.retry(150);
    expect(new Set(fixture.startedRoundIds).size).toBe(2);
    fixture.rounds.onResponse(fixture.startedRoundIds[1]!, asIndex(8), asIndex(8));
    fixture.rounds.onResponse(fixture.startedRoundIds[1]!, asIndex(8), asIndex(8));
    expect(fixture.results).toEqual(['a 8']);
  });

  it('a late response to an earlier attempt still completes a retried ReadIndex round', () => {
    const fixture = new Fixture();
    fixture.request('a');
    fixture.rounds.startNext(0);
    fixture.rounds.retry(150);
    fixture.rounds.onResponse(fixture.startedRoundIds[0]!, asIndex(3), asIndex(3));
    expect(fixture.results).toEqual(['a 3']);
  });

  it('a response to an attempt that started before a read was requested does not complete that read', () => {
    const fixture = new Fixture();
    fixture.request('a');
    fixture.rounds.startNext(0);
    fixture.rounds.retry(150);
    fixture.rounds.onResponse(fixture.startedRoundIds[0]!, asIndex(3), asIndex(3));
    fixture.request('b');
    fixture.rounds.startNext(160);
    fixture.rounds.onResponse(fixture.startedRoundIds[1]!, asIndex(4), asIndex(4));
    expect(fixture.results).toEqual(['a 3']);
    fixture.rounds.onResponse(fixture.startedRoundIds[2]!, asIndex(9), asIndex(9));
    expect(fixture.results).toEqual(['a 3', 'b 9']);
  });

  it('a failed ReadIndex round is retried on the next tick', () => {
    const fixture = new Fixture();
    fixture.request('a');
    fixture.rounds.startNext(0);
    fixture.rounds.failed(fixture.startedRoundIds[0]!);
    fixture.rounds.retry(1);
    expect(fixture.startedRoundIds).toHaveLength(2);
    fixture.rounds.failed(fixture.startedRoundIds[0]!);
    fixture.rounds.retry(2);
    expect(fixture.startedRoundIds).toHaveLength(2);
  });

  it('no ReadIndex round starts when no read is waiting', () => {
    const fixture = new Fixture();
    expect(fixture.rounds.startNext(0)).toBe(false);
    fixture.rounds.retry(1_000);
    expect(fixture.startedRoundIds).toEqual([]);
  });
});
