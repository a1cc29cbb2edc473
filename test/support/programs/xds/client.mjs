/** Calls a gRPC target in a loop with grpc-js. The output is that of go/client/main.go. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { register } from '@grpc/grpc-js-xds';

register();
const client = new Client(process.argv[2], credentials.createInsecure());
const metadata = new Metadata();
metadata.set('rollcall-key', 'user-1');

function call() {
  return new Promise((resolve) => {
    const options = { deadline: Date.now() + 30_000 };
    client.makeUnaryRequest(
      '/test.Backend/GetId',
      Buffer.from,
      String,
      '',
      metadata,
      options,
      (error, id) => resolve(error ? `failed ${JSON.stringify(error.message)}` : id),
    );
  });
}

for (;;) {
  process.stdout.write(`${await call()}\n`);
  await sleep(5);
}
