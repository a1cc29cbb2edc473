/** Debian's jars of ZooKeeper and Curator, and programs compiled against them. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { has, must } from '../languages.js';

const JARS = '/usr/share/java';
/** Programs of seconds gain nothing from the second compiler. */
export const QUICK_START = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];
/** Each names what it needs itself. */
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

/** A folder of other versions, which come before Debian's: `node test/tools/zookeeper-clients.mjs --jars FOLDER`. */
const OTHERS = process.env.ROLLCALL_TEST_JARS;

export const classPath = (...folders: string[]): string =>
  [...folders, ...(OTHERS === undefined ? [] : [join(OTHERS, '*')]), ...LIBRARIES].join(':');

/** What is missing; undefined when nothing is. */
export function missingForJava(): string | undefined {
  const commands = ['java', 'javac'].filter((it) => !has(it));
  const missing = [...commands, ...LIBRARIES.filter((path) => !existsSync(path))];
  return missing.length === 0 ? undefined : `not here: ${missing.join(', ')}`;
}

/** All of them at once, into a folder that the caller removes. */
export function compilePrograms(): { readonly folder: string; readonly remove: () => void } {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-java-'));
  const flags = QUICK_START.map((flag) => `-J${flag}`).join(' ');
  must(`javac ${flags} -nowarn -d ${folder} -cp ${classPath()} *.java`, { cwd: PROGRAMS });
  return { folder, remove: () => rmSync(folder, { recursive: true, force: true }) };
}
