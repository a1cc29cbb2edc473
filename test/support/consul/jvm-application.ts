/** Builds JVM applications that have a pom.xml and the main class `example.App`. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished, type TestContext } from 'vitest';
import { skipIfMissing } from '../runner/skip-if-missing.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';
import { Program, runOrThrow } from '../system/languages.js';
import { FAST_STARTUP_FLAGS } from '../zookeeper/java.js';
import { fetchJars, findMissingMavenTools } from '../zookeeper/maven.js';

const SOURCES = fileURLToPath(new URL('../programs', import.meta.url));

export type Properties = Readonly<Record<string, string | number | boolean>>;
/** `prefix` is a command that runs the JVM, for example in a network namespace. */
export type StartApplication = (properties: Properties, prefix?: readonly string[]) => Program;

/** Compiles the application in `programs/NAME`, and returns a function that starts it. */
export async function compileApplication(
  context: TestContext,
  name: string,
): Promise<StartApplication> {
  skipIfMissing(context, findMissingMavenTools());
  const dir = temporaryDirectory();
  const jars = await fetchJars(join(SOURCES, name, 'pom.xml'), dir);
  if (jars.missing !== undefined) return context.skip(jars.missing);
  const flags = FAST_STARTUP_FLAGS.map((flag) => `-J${flag}`).join(' ');
  runOrThrow(`javac ${flags} -proc:full -parameters -d ${dir} -cp ${jars.classPath} *.java`, {
    cwd: join(SOURCES, name),
  });
  return (properties, prefix = []) => {
    const settings = Object.entries(properties).map(([key, value]) => `-D${key}=${value}`);
    const java = ['java', ...FAST_STARTUP_FLAGS, `-Djava.io.tmpdir=${dir}`, ...settings];
    // `setpriv` kills the application when this process exits for any reason.
    const command = ['setpriv', '--pdeathsig', 'KILL', ...java, '-cp', jars.classPath];
    const program = new Program([...prefix, ...command, 'example.App'], dir);
    onTestFinished(() => program.kill());
    return program;
  };
}
