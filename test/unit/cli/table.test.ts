import { describe, expect, it } from 'vitest';
import {
  type Column,
  pad,
  printable,
  printableError,
  renderFields,
  renderTable,
} from '../../../src/cli/output.js';

interface Row {
  readonly name: string;
  readonly count: number;
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'NAME', value: (row) => row.name },
  { title: 'COUNT', value: (row) => String(row.count), align: 'right' },
];

describe('table rendering', () => {
  it('a table aligns its columns without borders', () => {
    const lines = renderTable(COLUMNS, [
      { name: 'web', count: 3 },
      { name: 'payments', count: 12 },
    ]);
    expect(lines).toEqual(['NAME      COUNT', 'web           3', 'payments     12']);
  });

  it('a table shows a dash for an empty cell', () => {
    expect(renderTable(COLUMNS, [{ name: '', count: 0 }])[1]).toBe('-         0');
  });

  it('a table truncates its widest column only when a terminal width is given', () => {
    const rows = [{ name: 'a-rather-long-name-of-a-service', count: 1 }];
    const truncatedLines = renderTable(COLUMNS, rows, { width: 20 });
    expect(truncatedLines[1]).toBe('a-rather-lon…      1');
    expect(truncatedLines.every((line) => line.length <= 20)).toBe(true);
    expect(renderTable(COLUMNS, rows)[1]).toContain('a-rather-long-name-of-a-service');
  });

  it('a table truncates free-text columns instead of identifiers such as addresses', () => {
    const columns: readonly Column<Row>[] = [
      COLUMNS[0]!,
      { title: 'WHY', value: () => 'a new disk for this machine', isText: true },
    ];
    const rows = [{ name: 'a-rather-long-name-of-a-service', count: 1 }];
    const [, line] = renderTable(columns, rows, { width: 45 });
    expect(line).toBe('a-rather-long-name-of-a-service  a new disk …');
  });

  it('a table keeps a minimum column width on a very narrow terminal', () => {
    const lines = renderTable(COLUMNS, [{ name: 'payments-eu', count: 1 }], { width: 3 });
    expect(lines[1]).toContain('payment…');
  });

  it('a table counts wide characters as two columns and combining marks as zero', () => {
    const lines = renderTable(COLUMNS, [
      { name: '日本', count: 1 },
      { name: 'e\u0301', count: 2 },
    ]);
    expect(lines).toEqual(['NAME  COUNT', '日本      1', 'e\u0301         2']);
  });

  it('a table applies colors after padding, so that they never shift a column', () => {
    const columns = COLUMNS.map((column) => ({ ...column, paint: (text: string) => `<${text}>` }));
    expect(renderTable(columns, [{ name: 'web', count: 3 }])[1]).toBe('<web >  <    3>');
  });

  it('a table escapes control characters in cell values', () => {
    expect(printable('\u001b[31mred\u202e')).toBe('\\u001b[31mred\\u202e');
    const lines = renderTable(COLUMNS, [{ name: 'a\nb', count: 1 }]);
    expect(lines[1]).toContain('a\\u000ab');
  });

  it('a table cell is truncated or padded to exactly the requested width', () => {
    expect(pad('日本語', 4)).toBe('日… ');
    expect(pad('ab', 4, 'right')).toBe('  ab');
  });

  it('a printed list of names and values has its values aligned', () => {
    expect(
      renderFields([
        ['leader', 'ada'],
        ['term', '4'],
      ]),
    ).toEqual(['leader  ada', 'term    4']);
  });
});

it('an error message masks a password embedded in a URL', () => {
  for (const password of ['secret', 'p/s@t:x', '%40'])
    expect(printableError(`'zk://ann:${password}@a:2181,b/x' is invalid. See http://a:80/b`)).toBe(
      "'zk://ann:•••@a:2181,b/x' is invalid. See http://a:80/b",
    );
});
