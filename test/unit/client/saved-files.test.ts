/** Saved lists as text and as files: what is read is what was written whole, or nothing. */
import { readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type DecodedRoll,
  decodeRoll,
  encodeRoll,
  fileName,
  RollFiles,
  type SavedRoll,
  type SavedSubject,
} from '../../../src/client/discovery/disk-cache.js';
import { SAVED_ROLLS_MAX } from '../../../src/model/client-limits.js';
import { asRevision } from '../../../src/model/ids.js';
import type { Instance } from '../../../src/model/instance.js';
import { instance, instances, newFolder, roll, SUBJECT } from '../../support/client/saved-setup.js';

const textOf = (saved: SavedRoll, subject: SavedSubject = SUBJECT): Buffer =>
  Buffer.concat([...encodeRoll(subject, saved)]);

function decoded(bytes: Buffer, subject: SavedSubject = SUBJECT): DecodedRoll {
  const decoding = decodeRoll(subject, bytes);
  for (let step = decoding.next(); ; step = decoding.next()) if (step.done) return step.value;
}

describe('the text of a saved list', () => {
  test('holds the list as it was', () => {
    const override = { action: 'drain', actor: 'ada', reason: 'x\t\n', until: 7 } as const;
    const drained: Instance = {
      ...instance('d'),
      state: 'DRAINING',
      overridden: true,
      revision: asRevision(12),
      override: { ...override, revision: asRevision(12) },
    };
    const settings = { policy: 'p2c', minimumHealthy: 5, fields: { a: 'b' } };
    const whole = roll({
      settings: { ...settings, version: 3, revision: 4 },
      instances: [...instances('ab'), drained],
    });
    expect(decoded(textOf(whole))).toEqual({ roll: whole });
    expect(decoded(textOf(roll({ instances: [] })))).toEqual({ roll: roll({ instances: [] }) });
  });

  test('keeps the suspect and restored marks', () => {
    const timedOut: Instance = { ...instance('a'), suspect: true };
    const restored: Instance = { ...instance('b'), suspect: true, restored: true };
    const saved = roll({ instances: [timedOut, restored, instance('c')] });
    expect(decoded(textOf(saved))).toEqual({ roll: saved });
  });

  test('is refused with any byte another, any missing and any too many', () => {
    const text = textOf(roll());
    for (let i = 0; i < text.length; i++) {
      const other = Buffer.from(text);
      other[i]! ^= 1 << (i % 8);
      expect(decoded(other).refused).toBeDefined();
      expect(decoded(text.subarray(0, i)).refused).toBeDefined();
    }
    expect(decoded(Buffer.concat([text, Buffer.from('\n')])).refused).toMatchInlineSnapshot(
      `"it is damaged: wrong checksum"`,
    );
  });

  test('is refused when it is anything else, whatever that is', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), (bytes) => {
        expect(decoded(Buffer.from(bytes)).refused).toBeDefined();
      }),
    );
  });

  test('of a later format is refused as such', () => {
    const later = textOf(roll()).toString().replace('roll 1\n', 'roll 2\n');
    expect(decoded(Buffer.from(later)).refused).toMatchInlineSnapshot(
      `"its format 2 is of a newer version"`,
    );
  });

  test('of another service or filter is refused as such', () => {
    const filter = { zone: 'z', tags: { b: '1', a: '2' } };
    const text = textOf(roll(), { service: 's', filter });
    const same = { zone: 'z', states: [], tags: { a: '2', b: '1' } };
    expect(decoded(text, { service: 's', filter: same }).roll).toBeDefined();
    for (const subject of [
      SUBJECT,
      { service: 't', filter },
      { service: 's', filter: { zone: 'z' } },
    ]) {
      expect(decoded(text, subject).refused).toMatchSnapshot();
    }
  });

  test('is made and read in pieces', () => {
    const many = Array.from({ length: 2_000 }, (_, i) => ({ ...instance('a'), id: `i${i}` }));
    expect([...encodeRoll(SUBJECT, roll({ instances: many }))].length).toBe(22);
    const decoding = decodeRoll(SUBJECT, textOf(roll({ instances: many })));
    let turns = 0;
    while (!decoding.next().done) turns++;
    expect(turns).toBeGreaterThan(10);
  });
});

describe('a file', () => {
  test('has a name that is safe and its own, whatever the service is called', () => {
    const name = fc.string({ minLength: 1, maxLength: 255, unit: 'grapheme' });
    fc.assert(
      fc.property(name, name, (a, b) => {
        expect(fileName({ service: a })).toMatch(/^[a-z0-9_-]{1,60}\.[0-9a-f]{16}\.roll$/);
        expect(fileName({ service: a }) === fileName({ service: b })).toBe(a === b);
      }),
    );
    expect(fileName({ service: 'Web' })).not.toBe(fileName({ service: 'web' }));
    expect(fileName({ service: '../..' })).toMatch(/^_\.[0-9a-f]{16}\.roll$/);
  });

  test('is the one or the other, never a mixture, however many write it', async () => {
    const folder = newFolder();
    const files = [new RollFiles(folder), new RollFiles(folder)];
    const [small, large] = [roll(), roll({ instances: instances('abcdefghijklmnop') })];
    await files[0]!.write(SUBJECT, small);
    let isOver = false;
    const writing = Promise.all(
      files.map(async (each, i) => {
        for (let n = 0; n < 15; n++) await each.write(SUBJECT, (i + n) % 2 === 0 ? small : large);
      }),
    ).finally(() => {
      isOver = true;
    });
    while (!isOver) {
      const found = await new RollFiles(folder).read(SUBJECT);
      expect([3, 16]).toContain(found?.roll?.instances.length);
    }
    await writing;
    expect(readdirSync(folder)).toEqual([fileName(SUBJECT)]);
  });

  test('that is too large is not written, and leaves the one before', async () => {
    const folder = newFolder();
    const files = new RollFiles(folder);
    await files.write(SUBJECT, roll());
    const tags = { text: 'x'.repeat(100_000) };
    const many = Array.from({ length: 200 }, (_, i) => ({ ...instance('a'), id: `i${i}`, tags }));
    await expect(files.write(SUBJECT, roll({ instances: many }))).rejects.toThrow(RangeError);
    expect((await files.read(SUBJECT))?.roll).toEqual(roll());
    expect(readdirSync(folder).length).toBe(1);
  });

  test('that a writer left half done is cleared away when it is old, and nothing else is', async () => {
    const folder = newFolder();
    const files = new RollFiles(folder);
    const [old, fresh] = ['7-aa', '8-bb'].map((tag) => `${fileName(SUBJECT)}.unfinished-${tag}`);
    for (const name of [old!, fresh!, 'notes.tmp', 'other.roll']) {
      writeFileSync(join(folder, name), 'x');
      if (name !== fresh) utimesSync(join(folder, name), 1, 1);
    }
    await files.tidy(Date.now());
    expect(readdirSync(folder).sort()).toEqual([fresh, 'notes.tmp', 'other.roll'].sort());
  });

  test('goes when it is the oldest of too many', async () => {
    const folder = newFolder();
    const names = Array.from({ length: SAVED_ROLLS_MAX }, (_, i) => fileName({ service: `s${i}` }));
    for (const name of names) writeFileSync(join(folder, name), '');
    for (const name of names.slice(7, 9)) utimesSync(join(folder, name), 1, 1);
    const files = new RollFiles(folder);
    for (const service of ['one', 'two']) await files.write({ service }, roll());
    await files.tidy(Date.now());
    const left = new Set(readdirSync(folder));
    expect(left.size).toBe(SAVED_ROLLS_MAX);
    expect(names.filter((name) => !left.has(name))).toEqual(names.slice(7, 9));
  });
});

test('a file is for people to read, too', async () => {
  const folder = newFolder();
  await new RollFiles(folder).write(SUBJECT, roll({ instances: instances('a') }));
  const lines = readFileSync(join(folder, fileName(SUBJECT)), 'utf8').split('\n');
  expect(lines[0]).toBe('rollcall saved roll 1');
  expect(JSON.parse(lines[1]!)).toMatchObject({ service: 's', revision: 9, instances: 1 });
  expect(lines[2]).toContain('"address":"127.0.0.1"');
});
