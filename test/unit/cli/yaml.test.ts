/**
 * Checks that YAML output carries the same data as JSON output and preserves user-supplied strings
 * exactly.
 */
import { expect, it, vi } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { toInstanceJson } from '../../../src/cli/json-output.js';
import { printEvent, printList, printObject } from '../../../src/cli/output.js';
import { instance } from '../../support/instance.js';

async function printed(print: () => Promise<void>): Promise<string> {
  let text = '';
  const write = vi.spyOn(process.stdout, 'write').mockImplementation((chunk) => {
    text += String(chunk);
    return true;
  });
  await print().finally(() => write.mockRestore());
  return text;
}

const AWKWARD = toInstanceJson(
  instance({
    zone: 'no',
    tags: { on: 'yes', number: '0123', text: 'a: b # c', lines: 'a\nb\r\0', quote: `'"` },
  }),
);

it('prints a list as one YAML sequence', async () => {
  const rows = [AWKWARD, toInstanceJson(instance({ id: 'green' }))];
  expect(parse(await printed(() => printList(rows, 'yaml')))).toEqual(rows);
  expect(await printed(() => printList([], 'yaml'))).toBe('[]\n');
});

it('prints a single object as one YAML document', async () => {
  expect(parse(await printed(() => printObject(AWKWARD, 'yaml')))).toEqual(AWKWARD);
});

it('prints each event as a separate YAML document', async () => {
  const events = [{ type: 'snapshot', instances: [AWKWARD, AWKWARD] }, { type: 'live' }];
  const text = await printed(async () => {
    for (const event of events) await printEvent(event, 'yaml');
  });
  const documents = parseAllDocuments(text);
  expect([...documents].map((document) => document.toJS())).toEqual(events);
});

it('YAML output neither wraps long strings nor uses anchors for shared objects', async () => {
  const long = 'word '.repeat(100).trim();
  const text = await printed(() => printObject({ long, a: AWKWARD, b: AWKWARD }, 'yaml'));
  expect(text.split('\n')[0]).toContain(long);
  expect(text).not.toContain('&');
});
