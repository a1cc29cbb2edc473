import { expect, test } from 'vitest';
import { rejectInvalidUtf8 } from '../../../src/cli/argument-encoding.js';

const check = (commandLine: Buffer) => () =>
  rejectInvalidUtf8(commandLine.toString().split('\0'), () => commandLine);

test('an argument whose bytes Node.js has replaced is rejected', () => {
  expect(check(Buffer.from('lock\0job\0--\0rm\0caf\xe9', 'latin1'))).toThrow('"caf\uFFFD"');
});

test.each(['café', 'caf\uFFFD'])('the argument "%s" in UTF-8 is accepted', (arg) => {
  expect(check(Buffer.from(`lock\0job\0--\0rm\0${arg}`))).not.toThrow();
});
