/** A server that responds with its version and the request's body. SIGTERM ends it at once. */
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

createServer(async (request, response) => {
  const body = await text(request);
  // The delay keeps requests in flight, so that a stop without a drain fails them.
  setTimeout(() => response.end(`${process.env.VERSION} ${body}`), 100);
}).listen(3000);
