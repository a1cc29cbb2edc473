/**
 * Test programs built on the official, unmodified Eureka clients. Each program registers a server
 * and calls the service `web`.
 */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { install, installPython } from '../system/install.js';
import { hasCommand, runOrThrow } from '../system/languages.js';
import { FAST_STARTUP_FLAGS } from '../zookeeper/java.js';
import { fetchJars, findMissingMavenTools } from '../zookeeper/maven.js';

const PROGRAMS_DIR = fileURLToPath(new URL('../programs/eureka', import.meta.url));
/** The Python Eureka client with all its dependencies pinned, so that the test is reproducible. */
const PYTHON_PACKAGES = [
  'py-eureka-client==0.13.3',
  'anyio==4.16.0',
  'certifi==2026.10.19.post1',
  'dnspython==2.9.2',
  'h11==0.16.0',
  'httpcore==1.0.9',
  'httpx==0.29.0',
  'idna==3.22',
  'ifaddr==0.2.0',
  'typing_extensions==4.16.0',
];

export interface EurekaClient {
  /** The name of the service that the program registers. */
  readonly name: string;
  /**
   * The command that starts the program. The member addresses and a port are appended as arguments.
   */
  readonly command: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** The reason why this client is unavailable on this machine, if it is. */
  readonly missing?: string | undefined;
}

export function fetchClients(dir: string): Promise<readonly EurekaClient[]> {
  return Promise.all([prepareNpmClient(dir), preparePythonClient(dir), prepareNetflixClient(dir)]);
}

async function prepareNpmClient(dir: string): Promise<EurekaClient> {
  const missing = await install(dir, ['eureka-js-client@4.5.0']);
  return { name: 'npm', command: [process.execPath, join(PROGRAMS_DIR, 'caller.mjs')], missing };
}

async function preparePythonClient(dir: string): Promise<EurekaClient> {
  const packages = join(dir, 'python');
  const { env, missing } = await installPython(packages, PYTHON_PACKAGES);
  return { name: 'python', command: ['python3', join(PROGRAMS_DIR, 'caller.py')], env, missing };
}

async function prepareNetflixClient(dir: string): Promise<EurekaClient> {
  const name = 'netflix';
  const missingTools = findMissingMavenTools();
  if (missingTools !== undefined) return { name, command: [], missing: missingTools };
  const { classPath, missing } = {
    classPath: '',
    ...(await fetchJars(join(PROGRAMS_DIR, 'pom.xml'), dir)),
  };
  if (missing === undefined)
    runOrThrow(`javac -nowarn -d ${dir} -cp ${classPath} Caller.java`, { cwd: PROGRAMS_DIR });
  return { name, command: ['java', ...FAST_STARTUP_FLAGS, '-cp', classPath, 'Caller'], missing };
}

export const describeMissingPrometheus = (): string | undefined =>
  hasCommand('prometheus') ? undefined : 'prometheus is not installed';
