/** Locates Debian's ZooKeeper and Curator jars and compiles the Java test programs against them. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { has, must } from '../languages.js';

const JARS = '/usr/share/java';
/**
 * JVM flags for fast startup. Programs that run for only seconds gain nothing from the optimizing
 * JIT compiler.
 */
export const QUICK_START = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];
/** The top-level jars. Each jar's manifest lists its own dependencies. */
const LIBRARIES = [
  'zookeeper',
  'zookeeper-recipes-lock',
  'zookeeper-recipes-election',
  'zookeeper-recipes-queue',
  'curator-recipes',
  'curator-x-discovery',
  'slf4j-nop',
].map((name) => join(JARS, `${name}.jar`));
const PROGRAMS = fileURLToPath(new URL('../programs/zookeeper', import.meta.url));

/**
 * An optional directory of other jar versions that take precedence over Debian's. Set it with `node
 * test/tools/zookeeper-clients.mjs --jars DIR`.
 */
const OTHERS = process.env.ROLLCALL_TEST_JARS;

export const classPath = (...folders: string[]): string =>
  [...folders, ...(OTHERS === undefined ? [] : [join(OTHERS, '*')]), ...LIBRARIES].join(':');

/**
 * Returns a message that lists the missing Java tools and jars, or undefined if none is missing.
 */
export function missingForJava(): string | undefined {
  const commands = ['java', 'javac'].filter((it) => !has(it));
  const missing = [...commands, ...LIBRARIES.filter((path) => !existsSync(path))];
  return missing.length === 0 ? undefined : `not installed: ${missing.join(', ')}`;
}

/** Compiles all Java test programs into a temporary directory, which the caller must remove. */
export function compilePrograms(): { readonly folder: string; readonly remove: () => void } {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-java-'));
  const flags = QUICK_START.map((flag) => `-J${flag}`).join(' ');
  must(`javac ${flags} -nowarn -d ${folder} -cp ${classPath()} *.java`, { cwd: PROGRAMS });
  return { folder, remove: () => rmSync(folder, { recursive: true, force: true }) };
}
