/**
 * Generates, builds and runs the programs in docs/guides/without-sdk.md as a reader would, for each
 * language installed on this machine.
 */
import { type ChildProcess, type SpawnSyncOptions, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findPython } from './python.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const PATIENCE_MS = 30_000;
/**
 * Timeout for compiling Go code. On first use, Go compiles its standard library and gRPC, which
 * takes about a minute on an idle machine.
 */
export const COMPILE_MS = 600_000;
/** The directories where Debian installs Go and Java libraries. */
const GO_LIBRARIES = '/usr/share/gocode';
const JARS = '/usr/share/java';
/**
 * Paths of the native library that gRPC needs for TLS on Debian's Java. Netty looks for it under a
 * different name than Debian uses.
 */
const JAVA_TLS = ['x86_64', 'aarch64'].map(
  (machine) => `/usr/lib/${machine}-linux-gnu/jni/libnetty-tcnative.so`,
);
const JAVA_LIBRARIES = [
  'grpc-api grpc-context grpc-core grpc-netty grpc-protobuf grpc-protobuf-lite grpc-stub',
  'netty-buffer netty-codec netty-codec-http netty-codec-http2 netty-codec-socks netty-common',
  'netty-handler netty-handler-proxy netty-resolver netty-transport netty-tcnative',
  'netty-transport-native-epoll netty-transport-native-unix-common',
  'protobuf guava perfmark-api opencensus-api gson geronimo-annotation-1.3-spec',
]
  .join(' ')
  .split(' ');

interface Block {
  readonly language: string;
  readonly text: string;
}

export function blocksOf(document: string): readonly Block[] {
  const text = readFileSync(join(ROOT, document), 'utf8');
  return [...text.matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)].map((found) => ({
    language: found[1]!,
    text: found[2]!,
  }));
}

/** Returns the code block whose first line is a comment that names the file. */
export function programOf(blocks: readonly Block[], file: string): string {
  const found = blocks.find(({ text }) => /^(?:#|\/\/) (\S+):/.exec(text)?.[1] === file);
  if (found === undefined) throw new Error(`no program ${file} in the document`);
  return found.text;
}

/**
 * Returns the shell commands (the lines after `$`) of the console block that contains `substring`.
 */
export function commandOf(blocks: readonly Block[], part: string): string {
  const block = blocks.find(({ language, text }) => language === 'console' && text.includes(part));
  if (block === undefined) throw new Error(`no command with ${part} in the document`);
  const lines = block.text.split('\n').filter((line) => line.startsWith('$ '));
  return lines
    .map((line) => line.slice(2))
    .filter((line) => !line.startsWith('pip '))
    .join('\n');
}

/**
 * Creates a temporary directory with a copy of the .proto files, as the guide's commands expect.
 */
export function workFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-languages-'));
  spawnSync('cp', ['-r', join(ROOT, 'proto'), folder]);
  return folder;
}

export function removeFolder(folder: string): void {
  rmSync(folder, { recursive: true, force: true });
}

export function write(folder: string, file: string, text: string): void {
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, file), text);
}

/** Runs a shell command, and throws with its stderr if it fails. */
export function must(command: string, options: SpawnSyncOptions): void {
  const { status, stderr, error } = spawnSync('bash', ['-c', command], {
    ...options,
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`${command}\nfailed: ${error?.message ?? stderr}`);
}

export const has = (command: string): boolean =>
  spawnSync('bash', ['-c', `command -v ${command}`], { stdio: 'ignore' }).status === 0;

/** Returns the missing Go tools and libraries, or undefined if all are installed. */
export function missingForGo(): string | undefined {
  const commands = ['go', 'protoc', 'protoc-gen-go', 'protoc-gen-go-grpc'].filter((it) => !has(it));
  // wire.go exists only in golang/protobuf 1.4 and later, which the generated code requires.
  const libraries = ['google.golang.org/grpc', 'github.com/golang/protobuf/proto/wire.go']
    .map((name) => join(GO_LIBRARIES, 'src', name))
    .filter((path) => !existsSync(path));
  const missing = [...commands, ...libraries];
  return missing.length === 0 ? undefined : missing.join(', ');
}

function goEnvironment(path: string): NodeJS.ProcessEnv {
  return { ...process.env, GO111MODULE: 'off', GOPATH: `${path}:${GO_LIBRARIES}` };
}

/**
 * Warms Go's build cache. Call it before any member starts, so that it does not count against a
 * test's timeout. Errors are ignored here, because they recur with details when a program is built.
 */
export async function compileGoLibraries(): Promise<void> {
  if (missingForGo() !== undefined) return;
  const env = goEnvironment(GO_LIBRARIES);
  await once(spawn('go', ['build', 'google.golang.org/grpc'], { env, stdio: 'ignore' }), 'close');
}

/** Returns the missing Java tools and libraries, or undefined if all are installed. */
export function missingForJava(): string | undefined {
  const commands = ['javac', 'protoc', 'grpc_java_plugin'].filter((it) => !has(it));
  const jars = JAVA_LIBRARIES.map((name) => `${name}.jar`).filter(
    (name) => !existsSync(join(JARS, name)),
  );
  const missing = [...commands, ...jars];
  return missing.length === 0 ? undefined : missing.join(', ');
}

const JAVA_CLASS_PATH = ['.', ...JAVA_LIBRARIES.map((name) => join(JARS, `${name}.jar`))].join(':');

export const missingForPython = (): string | undefined =>
  findPython() === undefined ? 'Python with grpcio: python3-grpc-tools' : undefined;

/** How to start a built program from the guide. Its arguments are appended to `command`. */
export interface Built {
  readonly command: readonly string[];
  readonly cwd: string;
}

export function buildPython(blocks: readonly Block[], folder: string): Built {
  const python = findPython()!;
  must(commandOf(blocks, 'grpc_tools').replace('python3', python), { cwd: folder });
  for (const file of ['server.py', 'subscribe.py', 'tree.py'])
    write(folder, file, programOf(blocks, file));
  return { command: [python, '-u', 'server.py'], cwd: folder };
}

export function buildGo(blocks: readonly Block[], folder: string): Built {
  const cwd = join(folder, 'src/example.org/app');
  write(cwd, 'main.go', programOf(blocks, 'main.go'));
  const generate = commandOf(blocks, '--go_out').replaceAll(' proto', ` ${join(folder, 'proto')}`);
  must(generate, { cwd });
  must('go build -o app .', { cwd, env: goEnvironment(folder) });
  return { command: [join(cwd, 'app')], cwd };
}

export function missingForJavaWithTls(): string | undefined {
  return missingForJava() ?? (JAVA_TLS.some(existsSync) ? undefined : 'libnetty-tcnative-jni');
}

export function buildJava(blocks: readonly Block[], folder: string): Built {
  const tls = JAVA_TLS.find(existsSync);
  if (tls !== undefined) copyFileSync(tls, join(folder, 'libnetty_tcnative.so'));
  write(folder, 'Register.java', programOf(blocks, 'Register.java'));
  must(commandOf(blocks, '--java_out'), { cwd: folder });
  must(`javac -nowarn -cp ${JAVA_CLASS_PATH} Register.java`, { cwd: folder });
  const command = ['java', `-Djava.library.path=${folder}`, '-cp', JAVA_CLASS_PATH, 'Register'];
  return { command, cwd: folder };
}

/** A running program whose output can be waited for. */
export class Program {
  readonly child: ChildProcess;
  readonly ended: Promise<number | null>;
  #out = '';
  #err = '';
  readonly #waiting = new Set<() => void>();

  constructor(command: readonly string[], cwd: string, env: NodeJS.ProcessEnv = process.env) {
    const [file, ...args] = command as [string, ...string[]];
    this.child = spawn(file, args, { cwd, env, stdio: ['pipe', 'pipe', 'pipe'] });
    // Ignore write errors on stdin, because the program may already have exited.
    this.child.stdin!.on('error', () => {});
    this.ended = new Promise((resolve) => void this.child.once('close', resolve));
    this.child.stdout!.setEncoding('utf8').on('data', (text: string) => {
      this.#out += text;
      this.#wake();
    });
    this.child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#err += text;
    });
    this.child.once('close', () => this.#wake());
  }

  get lines(): readonly string[] {
    return this.#out.split('\n').slice(0, -1);
  }

  get complaints(): string {
    return this.#err;
  }

  /** Waits for the first output line at or after index `from` that matches the pattern. */
  async until(pattern: RegExp, from = 0, patienceMs = PATIENCE_MS): Promise<string> {
    const deadline = performance.now() + patienceMs;
    for (;;) {
      const found = this.lines.slice(from).find((line) => pattern.test(line));
      if (found !== undefined) return found;
      if (this.child.exitCode !== null || performance.now() > deadline) {
        throw new Error(`${pattern} not seen:\n${this.#out}\n${this.#err}`);
      }
      await this.#change();
    }
  }

  say(line: string): void {
    this.child.stdin!.write(`${line}\n`);
  }

  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.ended;
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(done);
        resolve();
      };
      const timer = setTimeout(done, 1_000);
      this.#waiting.add(done);
    });
  }

  #wake(): void {
    for (const done of this.#waiting) done();
  }
}
