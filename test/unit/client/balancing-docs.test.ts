/**
 * Checks the balancing guide and reference against the code: every setting must be listed by name, with
 * its default and range.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import { POLICY_NAMES } from '../../../src/common/model/settings.js';

const read = (directory: string) =>
  readFileSync(new URL(`../../../docs/${directory}/balancing.md`, import.meta.url), 'utf8');
const ROWS = [...read('reference').matchAll(/^\| `([\w.]+)` \| (\S+) \| (\d+) \| (\S+) \|/gm)].map(
  ([, name, fallback, min, max]) => ({ name: name!, fallback, min: Number(min), max }),
);

/**
 * Returns the resolved numeric balancing settings by name, for a service with the given settings
 * fields.
 */
function resolveNumericSettings(
  fields: Readonly<Record<string, string>> = {},
): Map<string, number> {
  const config = resolveBalancingConfig({}, { ...UNSET_SETTINGS, fields }, '');
  const groups = Object.entries(config).flatMap(([name, value]) =>
    typeof value === 'object' && value !== null
      ? Object.entries(value).map(([key, nestedValue]) => [`${name}.${key}`, nestedValue])
      : [[name, value]],
  );
  const numericEntries = groups.filter(
    (entry): entry is [string, number] => typeof entry[1] === 'number',
  );
  return new Map(numericEntries);
}

test('the balancing reference lists every setting once, with its default', () => {
  const documentedRows = ROWS.map(({ name, fallback }) => [name, fallback]);
  const expectedRows = [...resolveNumericSettings()].map(([name, value]) => [
    name,
    value === Number.POSITIVE_INFINITY ? 'none' : String(value),
  ]);
  expect(documentedRows.sort()).toEqual(expectedRows.sort());
});

test.each(ROWS)(
  'the setting $name accepts values from $min to $max as documented, and ignores others',
  ({ name, min, max }) => {
    const defaultValue = resolveNumericSettings().get(name);
    const resolveWith = (value: number) =>
      resolveNumericSettings({ [name]: String(value) }).get(name);
    expect([resolveWith(min), resolveWith(min - 1)]).toEqual([min, defaultValue]);
    const maxValue = max === 'any' ? Number.MAX_VALUE : Number(max);
    expect(resolveWith(maxValue)).toBe(maxValue);
    if (max !== 'any') expect(resolveWith(maxValue + 1)).toBe(defaultValue);
  },
);

test('the balancing guide lists every policy in its policy table', () => {
  const [, table] = read('guides').split('## Choose a policy\n');
  const policyRows = [...table!.split('\n## ')[0]!.matchAll(/^\| [^|]+ \| `([\w-]+)`/gm)];
  const names = new Set(policyRows.map(([, name]) => name));
  expect(POLICY_NAMES.filter((name) => !names.has(name))).toEqual([]);
});
