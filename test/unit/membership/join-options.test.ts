import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { defaultClusterSpec } from '../../../src/model/defaults.ts';
import { initRequest, joinRequest } from '../../../src/membership/join-options.ts';
import type { NodeOptions } from '../../../src/membership/options.ts';

const own: NodeOptions = {
  dataDir: '/data',
  listen: { host: '10.0.0.1', port: 2400 },
  advertise: { host: 'here.example', port: 0 },
  dataPathAddress: '',
  socketPath: '/data/swarmd.sock',
  dns: null,
  engineHost: null,
  runtimes: ['process'],
  labels: { a: 'b' },
  availability: 'pause',
  logLevel: 'info',
  logFormat: 'text',
};
const nothing = { listen: null, advertise: null, dataPath: null, availability: null };

function refuses(act: () => unknown, message: RegExp): void {
  assert.throws(act, (error) => {
    assert.ok(error instanceof SwarmdError);
    assert.equal(error.code, 'INVALID_ARGUMENT');
    assert.match(error.message, message);
    return true;
  });
}

describe('init and join through the API', () => {
  it("uses the daemon's own options as defaults", () => {
    assert.deepEqual(initRequest(own, { ...nothing, force: false, spec: null }), [
      { options: own, mode: { kind: 'init' } },
    ]);
    const said = { listen: ':2500', advertise: '10.0.0.2', dataPath: '10.0.0.3', availability: 'drain' };
    const [entry] = initRequest(own, { ...said, force: false, spec: defaultClusterSpec });
    assert.deepEqual(entry?.options, {
      ...own,
      listen: { host: '0.0.0.0', port: 2500 },
      advertise: { host: '10.0.0.2', port: 0 },
      dataPathAddress: '10.0.0.3',
      availability: 'drain',
      clusterSpec: defaultClusterSpec,
    });
  });

  it('tries each given manager', () => {
    const entries = joinRequest(own, { ...nothing, token: 'T', remotes: ['10.0.0.8', '[::1]:9'] });
    assert.deepEqual(
      entries.map(({ mode }) => mode),
      [
        { kind: 'join', token: 'T', remote: { host: '10.0.0.8', port: 2377 } },
        { kind: 'join', token: 'T', remote: { host: '::1', port: 9 } },
      ],
    );
  });

  it('a forced new cluster changes only the given addresses, and keeps its settings', () => {
    const [forced] = initRequest(own, { ...nothing, advertise: '10.0.0.9', force: true, spec: null });
    assert.deepEqual(forced?.mode, { kind: 'force-new-cluster' });
    assert.deepEqual(forced?.options, { ...own, move: { advertise: { host: '10.0.0.9', port: 0 } } });
    refuses(
      () => initRequest(own, { ...nothing, force: true, spec: defaultClusterSpec }),
      /keeps its settings/,
    );
  });

  it('rejects an invalid address, availability or setting', () => {
    const init = { ...nothing, force: false, spec: null };
    refuses(() => initRequest(own, { ...init, listen: 'a:b:c' }), /is not host:port/);
    refuses(() => initRequest(own, { ...init, availability: 'gone' }), /invalid availability "gone"/);
    const spec = { ...defaultClusterSpec, defaultAddressPool: ['x'] };
    refuses(() => initRequest(own, { ...init, spec }), /invalid IPv4 subnet/);
    refuses(() => joinRequest(own, { ...nothing, token: 'T', remotes: ['x:99999'] }), /is not host:port/);
  });
});
