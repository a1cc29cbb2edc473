/** A file of endpoints in a folder above may be anybody's: it is believed as git and ssh believe theirs. */
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { findEndpoints } from '../../../src/client/find-endpoints.js';
import { mentioning } from '../../support/errors.js';
import { needs } from '../../support/needs.js';
import { redact } from '../../support/redact.js';

const DEFAULT = '127.0.0.1:8655';
let project: string;
let file: string;
let reasons: string[];

beforeEach(() => {
  vi.stubEnv('ROLLCALL_ENDPOINTS', '');
  project = mkdtempSync(join(tmpdir(), 'rollcall-endpoints-'));
  mkdirSync(join(project, '.rollcall'), { mode: 0o755 });
  mkdirSync(join(project, 'src'));
  file = join(project, '.rollcall', 'endpoint');
  writeFileSync(file, '10.0.0.1:8655\n', { mode: 0o644 });
  vi.spyOn(process, 'cwd').mockReturnValue(join(project, 'src'));
  reasons = [];
});

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  rmSync(project, { recursive: true });
});

const find = () => findEndpoints((reason) => reasons.push(reason)).trim();

test('ours in a folder above is taken', () => {
  expect(find()).toBe('10.0.0.1:8655');
  expect(reasons).toEqual([]);
});

test('one that others may write to is passed over, with the reason and the remedy', () => {
  chmodSync(file, 0o666);
  expect(find()).toBe(DEFAULT);
  expect(reasons).toEqual([mentioning(file, 'ROLLCALL_ENDPOINTS')]);
  expect(redact(reasons[0]!, { file })).toMatchInlineSnapshot(
    `"ignored <file>: others may write to <file>. To use its endpoints anyway, set ROLLCALL_ENDPOINTS"`,
  );
});

test('so is one in a folder that others may write to', () => {
  chmodSync(join(project, '.rollcall'), 0o777);
  expect(find()).toBe(DEFAULT);
  expect(reasons).toHaveLength(1);
});

test('so is one of another user, by itself or by a link', (context) => {
  needs(context, process.getuid?.() === 0 ? undefined : 'giving a file away takes root');
  chownSync(file, 4711, 4711);
  expect(find()).toBe(DEFAULT);
  expect(reasons).toEqual([mentioning(file, '4711')]);
  rmSync(file);
  writeFileSync(join(project, 'theirs'), '10.0.0.2:8655');
  chownSync(join(project, 'theirs'), 4711, 4711);
  symlinkSync(join(project, 'theirs'), file);
  expect(find()).toBe(DEFAULT);
  vi.stubEnv('SUDO_UID', '4711');
  expect(find()).toBe('10.0.0.2:8655');
});

test('one further up is taken instead', () => {
  const nearer = join(project, 'src', '.rollcall');
  mkdirSync(nearer, { mode: 0o755 });
  writeFileSync(join(nearer, 'endpoint'), '10.0.0.3:8655');
  chmodSync(join(nearer, 'endpoint'), 0o620);
  expect(find()).toBe('10.0.0.1:8655');
  expect(reasons).toHaveLength(1);
});
