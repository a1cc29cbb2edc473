/**
 * Checks that hook commands receive a complete description of each change, and that values written
 * by registrants cannot inject anything.
 */
import { expect, it } from 'vitest';
import {
  describeNotification,
  getEndpointUrls,
  toEnvVariables,
  toNotification,
} from '../../../../src/cli/commands/watch/hooks.js';
import { HOOK_VARIABLE_BYTES_MAX } from '../../../../src/common/model/client-limits.js';
import { instance } from '../../../support/builders/instance.js';

const BLUE = instance({ id: 'blue', url: 'http://10.0.0.1:80' });
const GREEN = instance({ id: 'green', url: 'http://10.0.0.2:80', state: 'DRAINING' });
const UPDATE = { time: 0, revision: 9, instances: [BLUE], versions: undefined };
const LEAVE = { type: 'leave', revision: 9, instance: GREEN, reason: 'expired' } as const;
const MERGED = { type: 'changes' } as const;

it('a hook notification contains the change and the resulting instance list', () => {
  expect(toNotification('web', UPDATE, LEAVE)).toMatchObject({
    type: 'leave',
    time: '1970-01-01T00:00:00.000Z',
    revision: 9,
    service: 'web',
    instance: { id: 'green' },
    reason: 'expired',
    instances: [{ id: 'blue', url: 'http://10.0.0.1:80' }],
  });
});

it('a hook gets the change in environment variables, which are empty where they do not apply', () => {
  expect(toEnvVariables(toNotification('web', UPDATE, LEAVE))).toMatchObject({
    ROLLCALL_EVENT: 'leave',
    ROLLCALL_SERVICE: 'web',
    ROLLCALL_ID: 'green',
    ROLLCALL_REASON: 'expired',
    ROLLCALL_REVISION: '9',
    ROLLCALL_URLS: 'http://10.0.0.1:80',
  });
  const mergedVariables = toEnvVariables(toNotification('web', UPDATE, MERGED));
  expect(mergedVariables).toMatchObject({
    ROLLCALL_EVENT: 'changes',
    ROLLCALL_ID: '',
    ROLLCALL_REASON: '',
  });
});

it('ROLLCALL_INSTANCES contains the instance list as valid JSON', () => {
  const notice = toNotification('web', UPDATE, LEAVE);
  const { ROLLCALL_INSTANCES } = toEnvVariables(notice);
  expect(JSON.parse(ROLLCALL_INSTANCES!)).toEqual(notice.instances);
});

it('omits ROLLCALL_INSTANCES when it is too large for an environment variable', () => {
  const instances = Array.from({ length: 1_000 }, (_, i) => instance({ id: `i-${i}` }));
  const notice = toNotification('web', { ...UPDATE, instances }, LEAVE);
  expect(JSON.stringify(notice.instances).length).toBeGreaterThan(HOOK_VARIABLE_BYTES_MAX);
  expect(toEnvVariables(notice).ROLLCALL_INSTANCES).toBeUndefined();
});

it('the URLs passed to a watch hook are those of UP instances, without any that contain whitespace or control characters', () => {
  const urls = getEndpointUrls([
    BLUE,
    GREEN,
    instance({ url: 'http://a http://evil' }),
    instance({ url: 'http://a\0b' }),
    instance({ url: 'http://a\nb' }),
  ]);
  expect(urls).toEqual(['http://10.0.0.1:80']);
});

it('a URL shared by several instances is passed to a watch hook only once', () => {
  const worker = instance({ url: 'http://10.0.0.1:80' });
  expect(getEndpointUrls([worker, worker, BLUE])).toEqual(['http://10.0.0.1:80']);
});

it('the URLs passed to a watch hook omit instances with weight 0 and versions that get no traffic under a split', () => {
  const zeroWeightInstance = instance({ id: 'zero', port: 2, weight: 0 });
  const canary = instance({ id: 'canary', port: 3, tags: { version: '8' } });
  const split = { tag: 'version', value: '8', oldValues: [''], weight: 0, seed: 's' };
  const urls = (weight: number) =>
    toNotification(
      'web',
      {
        ...UPDATE,
        instances: [BLUE, zeroWeightInstance, canary],
        versions: { split: { ...split, weight } },
      },
      LEAVE,
    ).urls;
  expect([0, 5, 50, 100].map(urls)).toEqual([
    [BLUE.url],
    [BLUE.url],
    [BLUE.url, canary.url],
    [canary.url],
  ]);
});

it('a hook notification is summarized by its type, subject and revision', () => {
  expect(describeNotification(toNotification('web', UPDATE, LEAVE))).toMatchInlineSnapshot(
    `"leave web/green, rev 9"`,
  );
  expect(describeNotification(toNotification('web', UPDATE, MERGED))).toMatchInlineSnapshot(
    `"changes web, rev 9"`,
  );
});
