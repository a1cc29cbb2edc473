/**
 * Tests read index rounds. One round runs at a time, and its result counts only for reads that were
 * requested before it started (rule R8).
 */
import { describe, expect, it } from 'vitest';
import { asIndex } from '../../../src/model/ids.js';
import { ReadIndexRounds } from '../../../src/server/clients/reads.js';

class Setting {
  readonly begun: number[] = [];
  readonly answers: string[] = [];
  readonly rounds = new ReadIndexRounds((id) => void this.begun.push(id), 150);

  ask(name: string): void {
    this.rounds.enqueue((index) => void this.answers.push(`${name} ${index}`));
  }
}

describe('read index rounds', () => {
  it('a read index round is shared by all reads requested before it started', () => {
    const { rounds, answers, begun } = new Setting();
    rounds.enqueue((index) => answers.push(`a ${index}`));
    rounds.enqueue((index) => answers.push(`b ${index}`));
    expect(rounds.startNext(0)).toBe(true);
    expect(begun).toHaveLength(1);
    rounds.onResponse(begun[0]!, asIndex(7));
    expect(answers).toEqual(['a 7', 'b 7']);
  });

  it('reads requested after a round started wait for the next round and share it', () => {
    const setting = new Setting();
    setting.ask('a');
    setting.rounds.startNext(0);
    setting.ask('b');
    setting.ask('c');
    expect(setting.rounds.startNext(1)).toBe(false);
    setting.rounds.onResponse(setting.begun[0]!, asIndex(7));
    expect(setting.answers).toEqual(['a 7']);
    expect(setting.rounds.startNext(2)).toBe(true);
    setting.rounds.onResponse(setting.begun[1]!, asIndex(9));
    expect(setting.answers).toEqual(['a 7', 'b 9', 'c 9']);
  });

  it('a round without a response is retried under a new ID', () => {
    const setting = new Setting();
    setting.ask('a');
    setting.rounds.startNext(0);
    setting.rounds.retry(149);
    expect(setting.begun).toHaveLength(1);
    setting.rounds.retry(150);
    expect(new Set(setting.begun).size).toBe(2);
    setting.rounds.onResponse(setting.begun[1]!, asIndex(8));
    setting.rounds.onResponse(setting.begun[1]!, asIndex(8));
    expect(setting.answers).toEqual(['a 8']);
  });

  it('a late response to an earlier attempt still completes a retried round', () => {
    const setting = new Setting();
    setting.ask('a');
    setting.rounds.startNext(0);
    setting.rounds.retry(150);
    setting.rounds.onResponse(setting.begun[0]!, asIndex(3));
    expect(setting.answers).toEqual(['a 3']);
  });

  it('a response to an attempt that started before a read was requested does not complete that read', () => {
    const setting = new Setting();
    setting.ask('a');
    setting.rounds.startNext(0);
    setting.rounds.retry(150);
    setting.rounds.onResponse(setting.begun[0]!, asIndex(3));
    setting.ask('b');
    setting.rounds.startNext(160);
    setting.rounds.onResponse(setting.begun[1]!, asIndex(4));
    expect(setting.answers).toEqual(['a 3']);
    setting.rounds.onResponse(setting.begun[2]!, asIndex(9));
    expect(setting.answers).toEqual(['a 3', 'b 9']);
  });

  it('a failed round is retried on the next tick', () => {
    const setting = new Setting();
    setting.ask('a');
    setting.rounds.startNext(0);
    setting.rounds.failed(setting.begun[0]!);
    setting.rounds.retry(1);
    expect(setting.begun).toHaveLength(2);
    setting.rounds.failed(setting.begun[0]!);
    setting.rounds.retry(2);
    expect(setting.begun).toHaveLength(2);
  });

  it('no round starts when no read is waiting', () => {
    const setting = new Setting();
    expect(setting.rounds.startNext(0)).toBe(false);
    setting.rounds.retry(1_000);
    expect(setting.begun).toEqual([]);
  });
});
