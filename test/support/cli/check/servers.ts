/**
 * Target servers for health check tests. Each server is closed when the test that started it ends.
 */
import { createServer as createHttp, type RequestListener } from 'node:http';
import { type AddressInfo, createServer as createTcp, type Server, type Socket } from 'node:net';
import { Server as GrpcServer, ServerCredentials } from '@grpc/grpc-js';
import type { HealthImplementation } from 'grpc-health-check';
import { onTestFinished } from 'vitest';

/** Starts listening on 127.0.0.1 and resolves with the port. */
export async function listen(server: Server, requestedPort = 0): Promise<number> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
    socket.once('close', () => sockets.delete(socket));
  });
  await new Promise<void>((resolve) => server.listen(requestedPort, '127.0.0.1', resolve));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

export function startHttpServer(handler: RequestListener): Promise<number> {
  return listen(createHttp(handler));
}

/** Starts a TCP server that accepts connections and reads from them, but never responds. */
export function startUnresponsiveServer(): Promise<number> {
  return listen(createTcp((socket) => socket.resume()));
}

/** Returns a port on which nothing is listening. */
export async function findClosedPort(): Promise<number> {
  const server = createTcp();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

export async function startGrpcServer(
  health: HealthImplementation | undefined,
  requestedPort = 0,
): Promise<{ readonly port: number }> {
  const server = new GrpcServer();
  health?.addToServer(server);
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync(
      `127.0.0.1:${requestedPort}`,
      ServerCredentials.createInsecure(),
      (error, boundPort) => (error === null ? resolve(boundPort) : reject(error)),
    );
  });
  onTestFinished(() => server.forceShutdown());
  return { port };
}
