/** Helpers for the tests of ZooKeeper sessions. */
import { exists, ZooKeeperWireClient } from './wire-client.js';

/** The connect response for a session that has expired. */
export const EXPIRED_SESSION_RESPONSE = { timeoutMs: 0, session: 0, password: new Uint8Array(16) };

/** Returns the result code of `exists` after a `sync`, in a new session. */
export async function existsAfterSync(address: string, path: string): Promise<number> {
  const client = await ZooKeeperWireClient.begin(address);
  await client.do(9, (writer) => writer.text(path));
  const { code } = await client.do(...exists(path));
  client.close();
  return code;
}
