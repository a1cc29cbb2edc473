/**
 * Checks that YAML output carries the same data as JSON output and preserves user-supplied strings
 * exactly.
 */
import { expect, it, vi } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { toInstanceJson } from '../../../src/cli/json-output.js';
import { printEvent, printList, printObject } from '../../../src/cli/output.js';
import { instance } from '../../support/builders/instance.js';

async function captureStdout(print: () => Promise<void>): Promise<string> {
  let text = '';
  const write = vi.spyOn(process.stdout, 'write').mockImplementation((chunk) => {
    text += String(chunk);
    return true;
  });
  await print().finally(() => write.mockRestore());
  return text;
}

const ROW_WITH_SPECIAL_CHARS = toInstanceJson(
  instance({
    zone: 'no',
    tags: { on: 'yes', number: '0123', text: 'a: b # c', lines: 'a\nb\r\0', quote: `'"` },
  }),
);

it('prints a list as one YAML sequence', async () => {
  const rows = [ROW_WITH_SPECIAL_CHARS, toInstanceJson(instance({ id: 'green' }))];
  expect(parse(await captureStdout(() => printList(rows, 'yaml')))).toEqual(rows);
  expect(await captureStdout(() => printList([], 'yaml'))).toBe('[]\n');
});

it('prints a single object as one YAML document', async () => {
  expect(parse(await captureStdout(() => printObject(ROW_WITH_SPECIAL_CHARS, 'yaml')))).toEqual(
    ROW_WITH_SPECIAL_CHARS,
  );
});

it('prints each event as a separate YAML document', async () => {
  const events = [
    { type: 'snapshot', instances: [ROW_WITH_SPECIAL_CHARS, ROW_WITH_SPECIAL_CHARS] },
    { type: 'live' },
  ];
  const text = await captureStdout(async () => {
    for (const event of events) await printEvent(event, 'yaml');
  });
  const documents = parseAllDocuments(text);
  expect([...documents].map((document) => document.toJS())).toEqual(events);
});

it('YAML output neither wraps long strings nor uses anchors for shared objects', async () => {
  const long = 'word '.repeat(100).trim();
  const text = await captureStdout(() =>
    printObject({ long, a: ROW_WITH_SPECIAL_CHARS, b: ROW_WITH_SPECIAL_CHARS }, 'yaml'),
  );
  expect(text.split('\n')[0]).toContain(long);
  expect(text).not.toContain('&');
});
