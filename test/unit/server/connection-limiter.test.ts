/**
 * Goal: at the connection limit, authorized clients keep their slots, and a flood of unauthorized
 * connections evicts its own connections first.
 */
import { expect, test } from 'vitest';
import {
  type AdmittedConnection,
  ConnectionLimiter,
} from '../../../src/server/connection-limiter.js';

const traffic = () => ({ received: 3, sent: 5 });

test('a member at its connection limit evicts the oldest unauthorized connection for a new one, and never an authorized one', () => {
  const connections = new ConnectionLimiter(3);
  const gone: string[] = [];
  const come = (name: string, host: string): AdmittedConnection => {
    const connection = { host, traffic, evict: () => void gone.push(name) };
    if (!connections.admit(connection)) gone.push(`${name} itself`);
    return connection;
  };
  const known = come('known', 'a');
  connections.markAuthorized(known, ['ip:a']);
  come('flood 1', 'b');
  come('flood 2', 'b');
  connections.markAuthorized(come('new', 'c'), ['ip:c']);
  expect(gone).toEqual(['flood 1']);
  connections.markAuthorized(come('newer', 'c'), ['ip:c']);
  come('last', 'c');
  expect(gone).toEqual(['flood 1', 'flood 2', 'last itself']);
  connections.closed(known);
  expect(connections).toMatchObject({ current: 2, opened: 5, refused: 3 });
  expect(connections.traffic()).toEqual({ received: 15, sent: 25 });
});

test('one token may use 80 % of the connection slots, other clients share the rest, and the last slots are reserved for operators', () => {
  const connections = new ConnectionLimiter(100);
  const keep = (token: string, isOperator = false): boolean => {
    const connection = { host: 'a', traffic, evict: () => {} };
    connections.admit(connection);
    return connections.markAuthorized(connection, ['ip:a', `token:${token}`], () => isOperator);
  };
  const kept = Array.from({ length: 120 }, () => keep('greedy')).filter(Boolean);
  expect(kept).toHaveLength(80);
  const others = Array.from({ length: 30 }, (_, i) => keep(`web-${i}`)).filter(Boolean);
  expect(others).toHaveLength(15);
  expect(keep('root', true)).toBe(true);
  expect(connections.current).toBe(100);
});
