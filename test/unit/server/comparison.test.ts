/**
 * Goal: a member detects a mismatch only if its state digest differs from that of a majority. If no
 * majority agrees, the cluster is reported as diverged.
 */
import { describe, expect, it } from 'vitest';
import { asMemberId, asRevision } from '../../../src/model/ids.js';
import { DIGEST_MISMATCH_WAIT_MS, DIGESTS_RETAINED } from '../../../src/model/limits.js';
import { DigestComparison } from '../../../src/server/integrity/integrity.js';

const [A, B, C, D, E] = ['a', 'b', 'c', 'd', 'e'].map((name) => asMemberId(name.repeat(16)));
const rev = asRevision;

class Setting {
  readonly comparison: DigestComparison;
  /** Members that are alive and may still report a digest. */
  awaited = new Set([A!, B!, C!, D!, E!]);
  nowMs = 0;

  constructor(self = A!, voters = [A!, B!, C!]) {
    const canStillReport = (id: string) => this.awaited.has(id as typeof A & string);
    this.comparison = new DigestComparison({ self, voters: () => voters, canStillReport });
  }

  /**
   * Records the digests that members report at a revision. `'a=x b=y'` means that a reports x and b
   * reports y.
   */
  at(revision: number, text: string): this {
    for (const part of text.split(' ')) {
      const [name, digest] = part.split('=') as [string, string];
      this.comparison.record(asMemberId(name.repeat(16)), rev(revision), digest);
    }
    return this;
  }

  get oddity(): unknown {
    return this.comparison.findOwnMismatch(this.nowMs);
  }

  get isSplit(): boolean {
    expect(this.oddity).toBe(undefined);
    return this.comparison.findDivergence(this.nowMs) !== undefined;
  }
}

describe('with three voters', () => {
  it('one that differs from the two others is odd, whichever was heard first', () => {
    const odd = { revision: 5, own: 'x', majority: 'y' };
    expect(new Setting().at(5, 'a=x b=y c=y').oddity).toEqual(odd);
    expect(new Setting().at(5, 'c=y b=y a=x').oddity).toEqual(odd);
  });

  it('two that agree are right without the third, and against it', () => {
    const setting = new Setting().at(5, 'a=x b=x');
    expect(setting.isSplit).toBe(false);
    expect(setting.at(5, 'c=y').isSplit).toBe(false);
  });

  it('compares at equal revisions only', () => {
    expect(new Setting().at(5, 'a=x').at(6, 'b=y c=y').oddity).toBe(undefined);
    expect(new Setting().at(5, 'a=x b=x').at(4, 'b=y c=y').oddity).toBe(undefined);
  });

  it('hears of an earlier mark too, as long as it is remembered', () => {
    const setting = new Setting();
    for (let i = 1; i <= DIGESTS_RETAINED + 1; i++) setting.at(i, `a=${i}`);
    expect(setting.at(1, 'b=y c=y').oddity).toBe(undefined);
    expect(setting.at(2, 'b=y c=y').oddity).toMatchObject({ revision: 2 });
  });

  it('two that differ wait a while for a third that lives, and are split then', () => {
    const setting = new Setting().at(5, 'a=x b=y');
    expect(setting.isSplit).toBe(false);
    setting.nowMs = DIGEST_MISMATCH_WAIT_MS - 1;
    expect(setting.isSplit).toBe(false);
    setting.nowMs = DIGEST_MISMATCH_WAIT_MS;
    expect(setting.isSplit).toBe(true);
  });

  it('two that differ are split at once when there is nobody to wait for', () => {
    const setting = new Setting().at(5, 'a=x b=y');
    setting.awaited.delete(C!);
    expect(setting.isSplit).toBe(true);
    expect([...setting.comparison.findDivergence(0)!.digests.values()]).toEqual(['x', 'y']);
  });

  it('a split lasts over marks that decide nothing, and ends when a majority agrees', () => {
    const setting = new Setting().at(5, 'a=x b=y');
    setting.awaited.delete(C!);
    expect(setting.isSplit).toBe(true);
    expect(setting.at(6, 'a=x').isSplit).toBe(true);
    expect(setting.at(6, 'b=y').isSplit).toBe(true);
    expect(setting.at(7, 'a=x c=x').isSplit).toBe(false);
  });

  it('three that differ from each other are split, with everybody heard', () => {
    expect(new Setting().at(5, 'a=x b=y c=z').isSplit).toBe(true);
  });

  it('what it held before its state was replaced does not count', () => {
    const setting = new Setting().at(5, 'a=x');
    setting.comparison.restart();
    expect(setting.comparison.latest).toBe(undefined);
    expect(setting.at(5, 'b=y c=y').oddity).toBe(undefined);
    expect(setting.at(6, 'a=y b=y').oddity).toBe(undefined);
  });

  it('a learner has no vote, and can be odd', () => {
    const learner = () => new Setting(D!);
    expect(learner().at(5, 'd=x b=y c=y').oddity).toMatchObject({ own: 'x', majority: 'y' });
    expect(learner().at(5, 'd=x b=y').oddity).toBe(undefined);
    expect(new Setting().at(5, 'a=x b=y d=y e=y').oddity).toBe(undefined);
  });

  it('says what it holds at its newest mark', () => {
    const setting = new Setting().at(5, 'a=x').at(6, 'a=y b=y');
    expect(setting.comparison.latest).toEqual({ revision: 6, digest: 'y' });
  });
});

it('with five voters three decide, and two against two do not', () => {
  const five = () => new Setting(A!, [A!, B!, C!, D!, E!]);
  expect(five().at(5, 'a=x b=y c=y d=y').oddity).toMatchObject({ majority: 'y' });
  const split = five().at(5, 'a=x b=x c=y d=y');
  expect(split.isSplit).toBe(false);
  split.awaited.delete(E!);
  expect(split.isSplit).toBe(true);
  expect(split.at(5, 'e=y').oddity).toMatchObject({ own: 'x', majority: 'y' });
});

it('a voter that is alone agrees with itself', () => {
  expect(new Setting(A!, [A!]).at(5, 'a=x').isSplit).toBe(false);
});

describe('what is counted', () => {
  it('of a member in the majority: where it agreed, and where another differed, early or late', () => {
    const setting = new Setting().at(5, 'a=x b=x c=x');
    expect(setting.oddity).toBe(undefined);
    expect(setting.comparison).toMatchObject({ agreements: 1, mismatches: 0 });
    setting.at(6, 'a=x b=x c=y');
    expect(setting.oddity).toBe(undefined);
    expect(setting.comparison).toMatchObject({ agreements: 2, mismatches: 1 });
    setting.at(7, 'a=x b=x');
    expect(setting.oddity).toBe(undefined);
    setting.at(7, 'c=y');
    expect(setting.comparison).toMatchObject({ agreements: 3, mismatches: 2 });
  });
});
