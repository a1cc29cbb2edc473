import { expect, test } from 'vitest';
import {
  inlineCommand,
  shellCommand,
  shellQuote,
  splitInlineCode,
} from '../../../../src/common/lib/shell-quote.js';

test('shellQuote turns text with quotes and shell operators into a single shell argument', () => {
  expect(shellQuote("/it's;$(id)")).toBe("'/it'\\''s;$(id)'");
});

test('a command quotes each argument that has a value as a whole, and no other argument', () => {
  expect(shellCommand`rollcall undrain ${'web'}/${'a b;c'} --reason "" --for ${5}m`).toBe(
    `rollcall undrain 'web/a b;c' --reason "" --for 5m`,
  );
});

test('a list gives one argument for each item', () => {
  expect(shellCommand`rollcall ${[]} undrain ${['--host', 'a b', '']} ${'$&'}`).toBe(
    "rollcall undrain --host 'a b' '' '$&'",
  );
});

test.each([
  [shellCommand`rollcall undrain ${'--host=a'}/${'b'}`, 'rollcall undrain -- --host=a/b'],
  [
    shellCommand`rollcall split ${'-a'} ${'v2'} --weight ${0}`,
    'rollcall split --weight 0 -- -a v2',
  ],
  [shellCommand`rollcall ${['split', '-a b', '--end']}`, "rollcall split --end -- '-a b'"],
  [shellCommand`rollcall register ${'-a'} -- COMMAND`, 'rollcall register -- -a COMMAND'],
  [shellCommand`rollcall undrain --host ${'-a'}`, 'rollcall undrain --host -a'],
])('a name that begins with a dash does not become an option: %s', (command, expected) => {
  expect(command).toBe(expected);
});

test('an inline command is between backticks', () => {
  expect(inlineCommand`rollcall why ${'web'}`).toBe('`rollcall why web`');
});

test('a message keeps a command whole whose argument has a backtick', () => {
  const name = "it's `id`";
  expect(splitInlineCode(`it's ${inlineCommand`rollcall why ${name}`}, or \`a\``)).toEqual([
    "it's ",
    shellCommand`rollcall why ${name}`,
    ', or ',
    'a',
    '',
  ]);
});
