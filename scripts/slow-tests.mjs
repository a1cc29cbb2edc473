/**
 * Tests that take longer than a developer waits for: real processes under faults and under load for minutes, other
 * languages, projects of users, commands one by one, a browser, and disks damaged in every way. `npm test` leaves them out; continuous
 * integration runs them on another Node.js than the rest.
 */
export const SLOW_TESTS = [
  'test/e2e/faults/**/*.test.ts',
  'test/e2e/zookeeper/**/*.test.ts',
  'test/e2e/cluster/**/*.test.ts',
  'test/e2e/consul*.test.ts',
  'test/e2e/cli-{bench,command,completion,diagnosis,hooks,lock,no-quorum,operators,roll,tree}.test.ts',
  'test/e2e/{addresses,alarms,all-killed,between-members,closing-plain-text,cut-off,cut-off-follower,damaged-log}.test.ts',
  'test/e2e/{causes,dashboards,dns,eureka-clients,ids,mass-loss,moving-address,prometheus,refused-servers,render}.test.ts',
  'test/e2e/{diverged-state,foreign-revisions,installed,kubernetes-mirror,lab,leader-killed,lost-disk,mirror,namespaces,new-join-secret,one-file,projects,python,quiet-alarms,rolling-deploys}.test.ts',
  'test/e2e/{one-member-reached,replaced-cluster,secrets,splits,stalled-disk,standstill,static-stability,true-sentences,without-descriptors,without-sdk*,wrapped-programs,wrong-members}.test.ts',
  'test/e2e/examples/redis.test.ts',
  'test/page/{access,appearance,live,surroundings,values}.test.ts',
  'test/sim/{disk-faults,more-seeds}.test.ts',
  'test/storage/{crash,level-damage,mutated-start}.test.ts',
  'test/robustness/storage/damaged-disk.test.ts',
];
