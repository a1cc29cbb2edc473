/** Tests the memory limit against the files of both cgroup versions, as the kernel writes them. */
import { expect, test } from 'vitest';
import { readCgroupLimitBytes } from '../../../../src/common/lib/memory/cgroup-limit.js';

const LIMIT = 512 * 2 ** 20;
const V1_UNLIMITED = '9223372036854771712';
const V2 = '0::/a.slice/b.service\n';
const V1 = '5:cpu,cpuacct:/other\n4:memory:/a/b\n0::/\n';

function readLimit(memberships: string, files: Readonly<Record<string, unknown>>): number {
  return readCgroupLimitBytes((path) => {
    if (path === '/proc/self/cgroup') return memberships;
    const value = files[path.replace('/sys/fs/cgroup/', '')];
    return value === undefined ? '' : `${value}\n`;
  });
}

test.each([
  ['its own cgroup', V2, { 'a.slice/b.service/memory.max': LIMIT, 'a.slice/memory.max': 'max' }],
  ['a parent', V2, { 'a.slice/b.service/memory.max': 'max', 'a.slice/memory.max': LIMIT }],
  ['a lower parent', V2, { 'a.slice/b.service/memory.max': 2 * LIMIT, 'memory.max': LIMIT }],
  ['a cgroup namespace', '0::/\n', { 'memory.max': LIMIT, 'memory.low': 1, 'memory.min': 1 }],
  ['a throttled cgroup', V2, { 'a.slice/memory.high': LIMIT, 'a.slice/memory.max': 2 * LIMIT }],
  [
    'a v1 parent',
    V1,
    { 'memory/a/b/memory.limit_in_bytes': V1_UNLIMITED, 'memory/a/memory.limit_in_bytes': LIMIT },
  ],
  ['a v1 container', V1, { 'memory/memory.limit_in_bytes': LIMIT }],
  [
    'the hidden parent of a v1 container',
    V1,
    {
      'memory/memory.limit_in_bytes': V1_UNLIMITED,
      'memory/memory.stat': `rss 4096\nhierarchical_memory_limit ${LIMIT}\ntotal_rss 4096`,
    },
  ],
  [
    'a v1 cgroup with a soft limit',
    V1,
    { 'memory/a/b/memory.limit_in_bytes': LIMIT, 'memory/a/b/memory.soft_limit_in_bytes': 2 ** 25 },
  ],
  [
    'a v1 hierarchy of two controllers',
    '2:cpu,memory:/a\n',
    { 'memory/a/memory.limit_in_bytes': LIMIT },
  ],
])('the limit of %s is found', (_, memberships, files) => {
  expect(readLimit(memberships, files)).toBe(LIMIT);
});

test('there is no limit without cgroups, or with one on another cgroup', () => {
  expect(readLimit('', {})).toBe(Infinity);
  expect(readLimit(V2, { 'a.slice/memory.max': 'max', 'c.slice/memory.max': LIMIT })).toBe(
    Infinity,
  );
});
