/** Helpers for the tests of ZooKeeper sessions. */
import { exists, Talk } from './talk.js';

/** The connect response for a session that has expired. */
export const ENDED = { timeoutMs: 0, session: 0, password: new Uint8Array(16) };

/** Returns the result code of `exists` after a `sync`, in a new session. */
export async function reaches(address: string, path: string): Promise<number> {
  const other = await Talk.begin(address);
  await other.do(9, (writer) => writer.text(path));
  const { code } = await other.do(...exists(path));
  other.close();
  return code;
}
