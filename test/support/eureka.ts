/**
 * Test programs built on the official, unmodified Eureka clients. Each program registers a server
 * and calls the service `web`.
 */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { install, installPython } from './install.js';
import { has, must } from './languages.js';
import { QUICK_START } from './zookeeper/java.js';
import { fetchJars, missingForMaven } from './zookeeper/maven.js';

const PROGRAMS = fileURLToPath(new URL('./programs/eureka', import.meta.url));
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

export function fetchClients(folder: string): Promise<readonly EurekaClient[]> {
  return Promise.all([javascript(folder), python(folder), netflix(folder)]);
}

async function javascript(folder: string): Promise<EurekaClient> {
  const missing = await install(folder, ['eureka-js-client@4.5.0']);
  return { name: 'npm', command: [process.execPath, join(PROGRAMS, 'caller.mjs')], missing };
}

async function python(folder: string): Promise<EurekaClient> {
  const packages = join(folder, 'python');
  const { env, missing } = await installPython(packages, PYTHON_PACKAGES);
  return { name: 'python', command: ['python3', join(PROGRAMS, 'caller.py')], env, missing };
}

async function netflix(folder: string): Promise<EurekaClient> {
  const name = 'netflix';
  const lacking = missingForMaven();
  if (lacking !== undefined) return { name, command: [], missing: lacking };
  const { classPath, missing } = {
    classPath: '',
    ...(await fetchJars(join(PROGRAMS, 'pom.xml'), folder)),
  };
  if (missing === undefined)
    must(`javac -nowarn -d ${folder} -cp ${classPath} Caller.java`, { cwd: PROGRAMS });
  return { name, command: ['java', ...QUICK_START, '-cp', classPath, 'Caller'], missing };
}

export const prometheusMissing = (): string | undefined =>
  has('prometheus') ? undefined : 'prometheus is not installed';
