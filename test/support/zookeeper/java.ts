/** Locates Debian's ZooKeeper and Curator jars and compiles the Java test programs against them. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { hasCommand, runOrThrow } from '../system/languages.js';

const JARS = '/usr/share/java';
/**
 * JVM flags for fast startup. Programs that run for only seconds gain nothing from the optimizing
 * JIT compiler.
 */
export const FAST_STARTUP_FLAGS = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];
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
const OVERRIDE_JARS_DIR = process.env.ROLLCALL_TEST_JARS;

export const classPath = (...dirs: string[]): string =>
  [
    ...dirs,
    ...(OVERRIDE_JARS_DIR === undefined ? [] : [join(OVERRIDE_JARS_DIR, '*')]),
    ...LIBRARIES,
  ].join(':');

/**
 * Returns a message that lists the missing Java tools and jars, or undefined if none is missing.
 */
export function findMissingJavaTools(): string | undefined {
  const commands = ['java', 'javac'].filter((command) => !hasCommand(command));
  const missing = [...commands, ...LIBRARIES.filter((path) => !existsSync(path))];
  return missing.length === 0 ? undefined : `not installed: ${missing.join(', ')}`;
}

/** Compiles all Java test programs into a temporary directory, which the caller must remove. */
export function compilePrograms(): { readonly dir: string; readonly remove: () => void } {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-java-'));
  const flags = FAST_STARTUP_FLAGS.map((flag) => `-J${flag}`).join(' ');
  runOrThrow(`javac ${flags} -nowarn -d ${dir} -cp ${classPath()} *.java`, { cwd: PROGRAMS });
  return { dir, remove: () => rmSync(dir, { recursive: true, force: true }) };
}
