/** Clients that do not know routes and the router's settings must not erase them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterSpecFromDocker, clusterSpecToDocker } from '../../../../src/http/docker/routes/swarm.ts';
import { serviceOf, updatedService } from '../../../../src/manager/api/services.ts';
import { defaultClusterSpec } from '../../../../src/model/defaults.ts';
import type { ServiceId } from '../../../../src/model/ids.ts';
import { aServiceSpec } from '../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../support/fixtures/manager.ts';

test('an update without routes keeps them, and one with an empty list removes them', () => {
  const context = apiContext(new MemoryLog(), []);
  const spec = aServiceSpec('web');
  const routes = [{ scheme: 'https', host: 'a.test', path: '/', targetPort: 80 }] as const;
  const current = serviceOf('web' as ServiceId, { ...spec, routes }, 0);
  assert.deepEqual(updatedService(context, current, spec).spec.routes, routes);
  assert.equal('routes' in updatedService(context, current, { ...spec, routes: [] }).spec, false);
});

test('docker swarm update keeps the settings of the router and ACME', () => {
  const router = { httpPort: 8080, trustedProxies: ['10.0.0.0/8'] };
  const acme = { email: 'a@a.test', directory: 'https://localhost:14000/dir' };
  const stored = { ...defaultClusterSpec, router, acme };
  const sent = { ...clusterSpecToDocker(stored), Orchestration: { TaskHistoryRetentionLimit: 1 } };
  assert.deepEqual(clusterSpecFromDocker(sent, stored), { ...stored, taskHistoryLimit: 1 });
});
