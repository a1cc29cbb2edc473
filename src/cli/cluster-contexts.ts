/**
 * Named contexts, like those of kubectl: the endpoints, CA and credentials of a cluster, stored in
 * a file that only its owner can read. There is no implicit current context, so a command never
 * goes to a cluster that the user did not name.
 */

import { existsSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { isJsonObject } from '../common/codec/untrusted-json.js';
import { findSimilarNames, formatDidYouMean } from '../common/lib/did-you-mean.js';
import { InvalidFileError } from '../common/lib/file-text.js';
import { writeFileAtomic } from '../common/lib/fs/atomic-write.js';
import {
  makeDirectory,
  PRIVATE_DIR_MODE,
  PRIVATE_FILE_MODE,
} from '../common/lib/fs/directories.js';
import { readTextFile } from '../common/lib/fs/read-text-file.js';
import { shellCommand } from '../common/lib/shell-quote.js';
import { getCommandDeps } from './command-deps.js';
import { type Command, type Flags, getExplicitEndpoints } from './command-helpers.js';
import { type Exit, Failure, UsageError } from './errors.js';
import { CONTEXTS_BYTES_MAX } from './limits.js';
import { type Column, printRows, printText } from './output.js';

/** The environment variables that a context sets. */
export const CONTEXT_VARIABLES = [
  'ROLLCALL_ENDPOINTS',
  'ROLLCALL_CA',
  'ROLLCALL_CERT',
  'ROLLCALL_KEY',
  'ROLLCALL_TOKEN',
  'ROLLCALL_TOKEN_FILE',
  'ROLLCALL_INSECURE',
  'ROLLCALL_NAMESPACE',
] as const;

type Context = Readonly<Partial<Record<(typeof CONTEXT_VARIABLES)[number], string>>>;
type Contexts = Readonly<Record<string, Context>>;

function contextFile(): string {
  const { XDG_CONFIG_HOME: configHome = '' } = process.env;
  return join(
    configHome === '' ? join(homedir(), '.config') : configHome,
    'rollcall',
    'contexts.json',
  );
}

/** Returns the directory in which `rollcall login` stores the tokens of a context. */
export function getSignInDir(name: string): string {
  return join(dirname(contextFile()), `sign-in-${encodeURIComponent(name)}`);
}

/**
 * Reads the contexts file. A missing file means no contexts; an unreadable or invalid one is an
 * error.
 */
function readContexts(): Contexts {
  const path = contextFile();
  try {
    return parseContexts(readTextFile(path, CONTEXTS_BYTES_MAX));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return {};
    // The message of a syntax error quotes the file, which may hold a token.
    const cause = error instanceof SyntaxError ? 'is not JSON' : (error as Error).message;
    throw new Failure(
      `${path} is not a valid contexts file: ${cause}`,
      'correct it, or delete it and add the contexts again',
    );
  }
}

function parseContexts(text: string): Contexts {
  const contexts: unknown = JSON.parse(text);
  if (!isJsonObject(contexts) || !Object.values(contexts).every(isJsonObject))
    throw new InvalidFileError('must have one object for each context');
  // Other keys may belong to a later version. This one would be ignored, and select another cluster.
  const variables: readonly string[] = CONTEXT_VARIABLES;
  const miscased = Object.values(contexts)
    .flatMap((context) => Object.keys(context as object))
    .find((key) => !variables.includes(key) && variables.includes(key.toUpperCase()));
  if (miscased !== undefined) throw new InvalidFileError(`${miscased} must be in capitals`);
  return contexts as Contexts;
}

export async function writeContexts(contexts: Contexts): Promise<void> {
  const path = contextFile();
  await makeDirectory(dirname(path), PRIVATE_DIR_MODE);
  const text = `${JSON.stringify(contexts, undefined, 2)}\n`;
  await writeFileAtomic(path, PRIVATE_FILE_MODE, (file) => file.writeFile(text));
}

/** Returns the connection settings of this invocation, as set by flags and the environment. */
function contextFromEnvironment(): Context {
  return Object.fromEntries(
    CONTEXT_VARIABLES.flatMap((name) => (process.env[name] ? [[name, process.env[name]]] : [])),
  );
}

/**
 * Applies a context to `process.env`, where this process's clients read it. A variable for which
 * `shouldKeep` returns true is left unchanged.
 */
export function useContext(name: string, shouldKeep: (variable: string) => boolean): void {
  const contexts = readContexts();
  const context = Object.hasOwn(contexts, name) ? contexts[name] : undefined;
  if (context === undefined) throw createUnknownContextError(name, contexts);
  for (const variable of CONTEXT_VARIABLES)
    if (!shouldKeep(variable)) process.env[variable] = context[variable] ?? '';
}

/** Returns whether a context has a token or a certificate that does not come from a sign-in. */
export function hasSavedCredentials(name: string): boolean {
  const { ROLLCALL_TOKEN, ROLLCALL_TOKEN_FILE, ROLLCALL_CERT } = readContexts()[name] ?? {};
  return (ROLLCALL_TOKEN ?? ROLLCALL_TOKEN_FILE ?? ROLLCALL_CERT) !== undefined;
}

function createUnknownContextError(name: string, contexts: Contexts): Exit {
  const suggestion = formatDidYouMean(findSimilarNames(name, Object.keys(contexts)));
  const hint =
    'list contexts with `rollcall contexts list`, or add one with `rollcall contexts add`';
  return new Failure(`unknown context ${name}${suggestion}`, hint);
}

/**
 * Summarizes a context for display. It shows only whether credentials are set, never their values.
 */
const toContextRow = ([name, context]: [string, Context]) => {
  const { ROLLCALL_ENDPOINTS: endpoints = '', ROLLCALL_CA, ROLLCALL_CERT } = context;
  const { ROLLCALL_TOKEN, ROLLCALL_TOKEN_FILE, ROLLCALL_NAMESPACE: namespace = '' } = context;
  const tls = (ROLLCALL_CA ?? ROLLCALL_CERT) !== undefined;
  const token =
    (ROLLCALL_TOKEN ?? ROLLCALL_TOKEN_FILE) !== undefined || existsSync(getSignInDir(name));
  return { name, endpoints, tls, token, namespace };
};

const COLUMNS: readonly Column<ReturnType<typeof toContextRow>>[] = [
  { title: 'NAME', value: (row) => row.name },
  { title: 'ENDPOINTS', value: (row) => row.endpoints },
  { title: 'TLS', value: (row) => (row.tls ? 'yes' : 'no') },
  { title: 'NAMESPACE', value: (row) => row.namespace },
  { title: 'TOKEN', value: (row) => (row.token ? 'yes' : 'no') },
];

export function addContexts(program: Command): void {
  const group = program.child(
    'contexts',
    'manage named contexts: endpoints and credentials of clusters',
  );
  const addCommand: Command = group
    .child('add', 'save the given endpoints and credentials as a context')
    .argument('<name>', 'name to use with `rollcall --context <name>`')
    .action((name: string) => saveContext(name, getExplicitEndpoints(addCommand)))
    .examples([
      [
        'prod --endpoints r1:8655,r2:8655 --ca ca.crt --token-file token',
        'then: rollcall --context prod status',
      ],
    ]);
  group
    .list('list contexts, without their secrets')
    .output()
    .action(({ output }: Flags) => {
      const rows = Object.entries(readContexts()).map(toContextRow);
      return printRows(rows, output, { row: (row) => row, columns: COLUMNS });
    })
    .examples([['', 'show their endpoints, and which have a token']]);
  group
    .child('remove', 'remove a context')
    .argument('<name>', 'name of the context')
    .action((name: string) => removeContext(name))
    .examples([['prod', 'does not affect the cluster']]);
  group.examples([
    ['list', 'list the saved contexts'],
    ['rollcall --context prod status', 'for one command'],
    ['export ROLLCALL_CONTEXT=prod', 'for all commands in this shell'],
  ]);
}

async function saveContext(name: string, endpoints: readonly string[] | undefined): Promise<void> {
  if (endpoints === undefined)
    throw new UsageError('missing endpoints', 'add --endpoints HOST:PORT,…');
  // Creating a client validates the endpoints and credentials. The cluster need not be running.
  await (await getCommandDeps().connect(endpoints, {})).close();
  const context = { ...contextFromEnvironment(), ROLLCALL_ENDPOINTS: endpoints.join(',') };
  // The name may now stand for another cluster, which must not receive the old tokens.
  rmSync(getSignInDir(name), { recursive: true, force: true });
  await writeContexts({ ...readContexts(), [name]: context });
  printText(
    `saved context ${name} in ${contextFile()}; try: ${shellCommand`rollcall --context ${name} status`}`,
  );
}

async function removeContext(name: string): Promise<void> {
  const { [name]: removedContext, ...remainingContexts } = readContexts();
  if (removedContext === undefined) throw createUnknownContextError(name, remainingContexts);
  await writeContexts(remainingContexts);
  rmSync(getSignInDir(name), { recursive: true, force: true });
  printText(`context ${name} removed`);
}
