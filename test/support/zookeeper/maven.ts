/**
 * Downloads third-party ZooKeeper applications from Maven Central and compiles the drivers that
 * exercise them.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { hasCommand, removeDir, runOrThrow } from '../system/languages.js';
import { FAST_STARTUP_FLAGS } from './java.js';

const DRIVERS = fileURLToPath(new URL('../programs/zookeeper', import.meta.url));

/** Returns a message that lists the missing tools, or undefined if none is missing. */
export function findMissingMavenTools(): string | undefined {
  const missing = ['java', 'javac', 'mvn'].filter((command) => !hasCommand(command));
  return missing.length === 0 ? undefined : `not installed: ${missing.join(', ')}`;
}

export interface FetchedProgram {
  /** The command that starts the driver. The caller appends the ZooKeeper connect string. */
  readonly command: readonly string[];
  readonly remove: () => void;
}

type FetchJarsResult =
  { readonly classPath: string; readonly missing?: undefined } | { readonly missing: string };

/**
 * Downloads the dependencies of a pom and returns a class path that starts with `dir`, for local
 * classes. On failure, `missing` gives the reason.
 */
export async function fetchJars(pom: string, dir: string): Promise<FetchJarsResult> {
  const classPathFile = join(dir, 'jars');
  const goal = ['dependency:build-classpath', `-Dmdep.outputFile=${classPathFile}`];
  try {
    await promisify(execFile)('mvn', ['-q', '-B', '-f', pom, ...goal]);
  } catch (error) {
    const { stdout } = error as { stdout: string };
    return {
      missing: `Maven could not fetch the dependencies of ${pom}: ${stdout.split('\n')[0]}`,
    };
  }
  return { classPath: `${dir}:${readFileSync(classPathFile, 'utf8')}` };
}

/**
 * Compiles the driver class `main` against the application that its pom names. Maven caches the
 * jars in its local repository, so only the first run downloads them. Returns an error message if
 * they are unavailable. After `stepTimeoutMs`, the driver reports what it was waiting for.
 */
export async function fetchProgram(
  name: string,
  main: string,
  stepTimeoutMs: number,
): Promise<FetchedProgram | string> {
  const dir = mkdtempSync(join(tmpdir(), `rollcall-${name}-`));
  const remove = () => removeDir(dir);
  const jars = await fetchJars(join(DRIVERS, 'programs', name, 'pom.xml'), dir);
  if (jars.missing !== undefined) {
    remove();
    return jars.missing;
  }
  const { classPath } = jars;
  const sources = `Steps.java programs/Child.java programs/${name}/*.java`;
  runOrThrow(`javac -nowarn -d ${dir} -cp ${classPath} ${sources}`, { cwd: DRIVERS });
  // The applications write to the home directory, so point it at the temporary directory. `setpriv`
  // kills them when this process exits for any reason.
  const properties = [`-Duser.home=${dir}`, `-Dpatience=${stepTimeoutMs}`];
  const java = ['java', ...FAST_STARTUP_FLAGS, ...properties, '-cp', classPath, main];
  return { command: ['setpriv', '--pdeathsig', 'KILL', ...java], remove };
}
