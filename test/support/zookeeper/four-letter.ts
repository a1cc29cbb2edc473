/** Sends four-letter commands, which both ZooKeeper and Rollcall support. */
import { connect } from 'node:net';

const RESPONSE_TIMEOUT_MS = 2_000;

/**
 * Sends a four-letter command and returns the response, or an empty string if the server does not
 * respond.
 */
export async function sendFourLetterCommand(port: number, command: string): Promise<string> {
  const socket = connect(port, '127.0.0.1').setEncoding('utf8');
  let response = '';
  socket.on('data', (text: string) => {
    response += text;
  });
  socket.on('error', () => {});
  // A ZooKeeper server that is still starting may accept the command and never respond or close the
  // connection.
  socket.setTimeout(RESPONSE_TIMEOUT_MS, () => socket.destroy());
  // Half-close after sending the command, as `echo mntr | nc` does.
  socket.end(command);
  // 'close' is also emitted after an error.
  await new Promise((resolve) => socket.once('close', resolve));
  return response;
}
