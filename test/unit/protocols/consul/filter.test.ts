/** Tests Consul's filter expressions. The results are those of Consul 1.7.3, where it has one. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseFilter } from '../../../../src/protocols/consul/filter/filter.js';
import { HEALTH_ENTRY_SELECTORS } from '../../../../src/protocols/consul/filter/selectors.js';
import {
  CONSUL_FILTER_DEPTH_MAX,
  CONSUL_FILTER_LENGTH_MAX,
} from '../../../../src/protocols/consul/limits.js';
import { errorWith } from '../../../support/assertions/errors.js';

const ENTRIES = [
  {
    Service: {
      ID: 'w1',
      Port: 80,
      Tags: ['a', 'primary'],
      Meta: { env: 'prod', 'a-b': 'é"' },
      TaggedAddresses: { lan: { Port: 80 } },
    },
    Checks: [{ Status: 'passing' }, { Status: 'warning', ServiceTags: ['a'] }],
  },
  { Service: { ID: 'w2', Port: 81, Tags: [], Meta: {} }, Checks: [{ Status: 'passing' }] },
];

const parse = (filter: string) =>
  parseFilter(new URLSearchParams({ filter }), HEALTH_ENTRY_SELECTORS);

test.each([
  ['', 'w1 w2'],
  ['Service.Port==80', 'w1'],
  ['Service.Port != "80"', 'w2'],
  ['Service.Port == -1', ''],
  ['Service.ID == w1', 'w1'],
  ['Service.ID == `w1`', 'w1'],
  ['Service.ID == "\\x77\\061"', 'w1'],
  ['Service.ID == a.b', ''],
  ['w in Service.ID', 'w1 w2'],
  ['Service.ID not contains "1"', 'w2'],
  ['a in Service.Tags', 'w1'],
  ['A in Service.Tags', ''],
  ['prim in Service.Tags', ''],
  ['a not in Service.Tags', 'w2'],
  ['Service.Tags contains primary', 'w1'],
  ['Service.Tags is empty', 'w2'],
  ['Service.Meta is not empty', 'w1'],
  ['env in Service.Meta', 'w1'],
  ['constructor in Service.Meta', ''],
  ['Service["Meta"][ `env` ] == prod', 'w1'],
  ['Service.Meta["a-b"] == "\\u00e9\\""', 'w1'],
  ['Service.Meta["a-b"] == "\\xc3\\xa9\\""', 'w1'],
  ['Service.Meta.env != prod', 'w2'],
  ['Service.Meta.env == ""', ''],
  ['Service.Meta.env is empty', 'w2'],
  ['x not in Service.Meta.missing', 'w1 w2'],
  ['Service.TaggedAddresses.lan.Port == 80', 'w1'],
  ['Service.TaggedAddresses.lan.Port != 80', 'w2'],
  ['Checks.Status == warning', 'w1'],
  ['Checks.Status != warning', 'w1 w2'],
  ['not Checks.Status == warning', 'w2'],
  ['a in Checks.ServiceTags', 'w1'],
  ['Checks is empty', ''],
  ['Service.Kind == "" and Service.Connect.Native == F', 'w1 w2'],
  ['Service.ID == w1 or Service.ID == w2 and Service.Port == 1', 'w1'],
  [' ( Service.ID == w1 or Service.ID == w2 ) and Service.Port == 81 ', 'w2'],
  ['not Service.ID == w1 and Service.Port == 80', ''],
  ['not not Service.ID == w1', 'w1'],
  ['nothing in Service.Tags or Service.ID == order', ''],
])('the filter %s selects "%s"', (text, expected) => {
  const selected = ENTRIES.filter((entry) => parse(text).matches(entry));
  expect(selected.map(({ Service }) => Service.ID).join(' ')).toBe(expected);
});

test.each([
  ['service.id == w1', 'service.id'],
  ['Service.constructor == 1', 'Service.constructor'],
  ['Service.Meta.env.x == prod', 'Service.Meta.env.x'],
  ['Service.ID == w1 or Service.Missing == 1', 'Service.Missing'],
  ['Service.Port == abc', 'abc'],
  ['Service.Port == 80.0', '80.0'],
  ['Service.Port is empty', 'Service.Port'],
  ['Service.Connect.Native == no', 'no'],
  ['Service.Tags == a', 'Service.Tags'],
  ['a in Checks', 'Checks'],
  ['Service.ID matches "(a+)+$"', 'matches'],
  ['Service.ID not matches "a"', 'matches'],
  ['Service.ID == "\\d"', '\\d'],
  ['Service.ID == w-1', '16'],
  ["Service.ID == 'w1'", '15'],
  ['Service.ID == w1 AND Service.Port == 80', '18'],
  ['(Service.ID == w1', ')'],
  [' ', '2'],
])('the filter %s is rejected with an error that mentions %s', (text, mention) => {
  expect(() => parse(text)).toThrow(errorWith('INVALID_ARGUMENT', mention));
});

test('a filter is accepted up to the maximum length and depth, and rejected beyond them', () => {
  const nest = (depth: number) => `${'('.repeat(depth)}Service.ID == a${')'.repeat(depth)}`;
  expect(parse(nest(CONSUL_FILTER_DEPTH_MAX).padEnd(CONSUL_FILTER_LENGTH_MAX)).key).not.toBe('');
  for (const text of [
    nest(CONSUL_FILTER_DEPTH_MAX + 1),
    `${'not '.repeat(CONSUL_FILTER_DEPTH_MAX + 1)}Service.ID == a`,
    nest(0).padEnd(CONSUL_FILTER_LENGTH_MAX + 1),
  ])
    expect(() => parse(text)).toThrow(errorWith('INVALID_ARGUMENT'));
});

test('two filters in one request are rejected, because one would be ignored', () => {
  const query = new URLSearchParams('filter=Service.ID==a&filter=Service.ID==b');
  expect(() => parseFilter(query, HEALTH_ENTRY_SELECTORS)).toThrow(errorWith('INVALID_ARGUMENT'));
});

test('any sequence of tokens is either evaluated or rejected as an invalid argument', async () => {
  const selectors = 'Service.ID Service.Tags Service.Meta Checks Checks.Status Service.Port';
  const tokens = `${selectors} == != in not contains is empty and or ( ) [ ] . " \` \\ 1 a "a"`;
  const texts = fc.array(fc.constantFrom(...tokens.split(' ')), { maxLength: 7 });
  await fc.assert(
    fc.property(texts, (words) => {
      try {
        parse(words.join(' ')).matches(ENTRIES[0]!);
      } catch (error) {
        expect(error).toEqual(errorWith('INVALID_ARGUMENT'));
      }
    }),
    { numRuns: 2_000 },
  );
});
