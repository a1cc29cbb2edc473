/**
 * Tests the discovery of an endpoint file in a parent directory. Another user could have planted
 * it, so its permissions are checked as git and ssh check theirs.
 */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { mentioning } from '../../support/assertions/errors.js';
import { redact } from '../../support/assertions/redact.js';
import { DEFAULT_ENDPOINT, setUpProject } from '../../support/client/endpoints-file.js';

test('uses an endpoint file in a parent directory that only the current user can write', () => {
  const { reasons, find } = setUpProject();
  expect(find()).toBe('10.0.0.1:8655');
  expect(reasons).toEqual([]);
});

test('ignores a world-writable endpoint file, and reports the reason and a hint', () => {
  const { file, reasons, find } = setUpProject();
  chmodSync(file, 0o666);
  expect(find()).toBe(DEFAULT_ENDPOINT);
  expect(reasons).toEqual([mentioning(file, 'ROLLCALL_ENDPOINTS')]);
  expect(redact(reasons[0]!, { file })).toMatchInlineSnapshot(
    `"ignored <file>: <file> is writable by other users. To use its endpoints anyway, set ROLLCALL_ENDPOINTS"`,
  );
});

test('ignores an endpoint file in a world-writable directory', () => {
  const { project, reasons, find } = setUpProject();
  chmodSync(join(project, '.rollcall'), 0o777);
  expect(find()).toBe(DEFAULT_ENDPOINT);
  expect(reasons).toHaveLength(1);
});

test('skips a group-writable endpoint file and uses a safe one further up', () => {
  const { project, reasons, find } = setUpProject();
  const nearerDir = join(project, 'src', '.rollcall');
  mkdirSync(nearerDir, { mode: 0o755 });
  writeFileSync(join(nearerDir, 'endpoint'), '10.0.0.3:8655');
  chmodSync(join(nearerDir, 'endpoint'), 0o620);
  expect(find()).toBe('10.0.0.1:8655');
  expect(reasons).toHaveLength(1);
});
