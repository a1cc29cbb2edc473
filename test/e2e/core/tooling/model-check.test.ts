/**
 * Tests the Raft model checker itself: it explores a small model exhaustively, and it finds
 * injected bugs with the shortest trace.
 */
import { spawnSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { SearchResult } from '../../../support/raft/worlds/search.js';
import {
  applyPatch,
  compile,
  copyBuild,
  discard,
  exposePrivateFields,
  programPath,
} from '../../../tools/builds.mjs';

const builds: string[] = [];
let compiled = '';

beforeAll(() => {
  compiled = compile('test/support/raft/worlds/tsconfig.json', 'rollcall-worlds');
});

afterAll(() => {
  for (const build of builds) discard(build);
});

interface Patch {
  readonly name: string;
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

function search(world: string, patch?: Patch): SearchResult {
  const build = copyBuild(compiled, `rollcall-worlds-test-${builds.length}`);
  builds.push(build);
  if (patch !== undefined) applyPatch(build, patch);
  exposePrivateFields(build, 'src/server/raft');
  const searchOptions = JSON.stringify({ world, json: true });
  const { stdout } = spawnSync(process.execPath, [programPath(build, 'worlds.js'), searchOptions]);
  return JSON.parse(String(stdout));
}

describe('the Raft model checker', () => {
  it('the model checker explores every event order of a small model and finds no invariant violation', () => {
    const { states, transitions, isComplete, problems } = search('two terms');
    expect(problems).toEqual([]);
    expect(isComplete).toBe(true);
    expect(states).toBeGreaterThan(14_000);
    expect(transitions).toBeGreaterThan(70_000);
  });

  it('the model checker finds the shortest trace for a leader that counts entries before they are durable', () => {
    const { problems, trace } = search('slow leader', {
      name: 'the leader counts its memory',
      file: 'src/server/raft/leader.js',
      find: 'leaderValue: unstable.durableIndex,',
      replace: 'leaderValue: log.lastIndex,',
    });
    expect(problems[0]).toBe('I7: entry 1 is committed, and not on the disks of a quorum');
    expect(trace).toEqual([
      'a reaches its election timeout  ⇒ a: preCandidate in term 0',
      'a→b voteRequest term=1 last=0@0 pre',
      'b→a voteResponse term=1 granted pre  ⇒ a: candidate in term 1',
      'a→b voteRequest term=1 last=0@0  ⇒ b: follower in term 1',
      'b→a voteResponse term=1 granted  ⇒ a: leader in term 1',
      'a→b append term=1 prev=0@0 commit=0 round=1 [1@1:noop]  ⇒ b: disk [1:noop:]',
      'b→a appendResponse term=1 accepted=1 round=1  ⇒ a: commit 1',
    ]);
  });

  it('the model checker finds a stale append that truncates newer entries', () => {
    const { problems, trace } = search('slow leader', {
      name: 'an append cuts without a conflict',
      file: 'src/server/raft/follower.js',
      find: 'const from = state.log.findFirstConflict(runs);',
      // Truncating below the commit index would fail an assertion before any invariant is checked.
      replace: 'const from = runs[0]?.first > state.commitIndex ? runs[0].first : undefined;',
    });
    expect(problems[0]).toBe('I7: entry 2 is committed, and not on the disks of a quorum');
    expect(trace.at(-1)).toBe(
      'a→b append term=1 prev=0@0 commit=0 round=1 [1@1:noop]  ⇒ b: disk [1:noop:]',
    );
  });
});
