/** The checks of the .proto files, with the rules in buf.yaml. Each takes the root of a checkout. */
import { runTool } from './tools.mjs';

/** The public API, and the peer RPCs, which members of two releases exchange during an upgrade. */
const STABLE_PATHS = ['proto/rollcall/v1', 'proto/rollcall/peer'];

/** Returns a description of what failed, or undefined. */
export function lintProtobuf(root) {
  return runTool('buf', ['lint'], root);
}

/** Returns each incompatibility with an image, and the messages, fields or RPCs that it concerns. */
export function listProtobufBreaks(root, image) {
  const failure = runTool('buf', ['breaking', '--against', image, '--error-format', 'json'], root);
  if (failure === undefined) return [];
  const lines = failure.split('\n').filter((line) => line.startsWith('{'));
  if (lines.length === 0) throw new Error(failure);
  return lines.map((line) => {
    const { path, message } = JSON.parse(line);
    const names = [...message.matchAll(/"([A-Za-z_][^"]*)"/g)].map(([, name]) => name);
    return { names: names.length > 0 ? [...new Set(names)] : [path], text: message };
  });
}

/** Compiles the stable files into an image. Returns a description of what failed, or undefined. */
export function writeImage(root, image) {
  const paths = STABLE_PATHS.flatMap((path) => ['--path', path]);
  return runTool('buf', ['build', '--exclude-source-info', ...paths, '-o', image], root);
}
