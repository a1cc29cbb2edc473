/** The fuzzer's regression corpus: inputs that once made a target fail, stored in corpus.txt. */
import { readFileSync } from 'node:fs';

export interface CorpusEntry {
  readonly target: string;
  readonly input: Uint8Array;
  readonly reason: string;
}

const LINE = /^(\S+) ([0-9a-f]*) (.+)$/;

/**
 * Reads the corpus. The path is relative to the project root, because the compiled code is in
 * another directory.
 */
export function readCorpus(file = 'test/fuzz/corpus.txt'): CorpusEntry[] {
  const lines = readFileSync(file, 'utf8').split('\n');
  return lines.filter((line) => line !== '' && !line.startsWith('#')).map(parseEntry);
}

function parseEntry(line: string): CorpusEntry {
  const match = LINE.exec(line);
  if (match === null) throw new Error(`invalid corpus line: ${line}`);
  const [, target, hex, reason] = match as unknown as [string, string, string, string];
  return { target, input: Uint8Array.from(Buffer.from(hex, 'hex')), reason };
}
