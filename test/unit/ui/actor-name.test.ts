import { expect, test } from 'vitest';
import { formatActor } from '../../../src/ui/data/actor-name.js';

test.each([
  ['token:ann', 'ann'],
  ['root@vm as ip:10.0.0.1', 'root@vm'],
  ['web-ui as jwt:corp:ann', 'jwt:corp:ann'],
  ['http as jwt:corp:ann', 'jwt:corp:ann'],
  ['http as ip:10.0.0.1', '10.0.0.1'],
])('the actor "%s" is displayed as "%s"', (actor, name) => {
  expect(formatActor(actor)).toBe(name);
});
