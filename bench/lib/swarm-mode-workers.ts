/**
 * Adds ready nodes to a cluster of Docker's Swarm mode, like those of fleet.ts: each joins, opens a session and
 * disconnects. They stay ready for three heartbeat periods.
 *
 * `node swarm-mode-workers.ts HOST:PORT TOKEN COUNT ROOT_PEM`, on a host that reaches the leader.
 */
import { type EventEmitter, once } from 'node:events';
import { promisify } from 'node:util';
import {
  type ChannelCredentials,
  credentials,
  makeClientConstructor,
  type ServiceDefinition,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { generatePrivateKey } from '../../src/pki/key-pair.ts';
import { createSigningRequest } from '../../src/pki/signing-request.ts';
import { forEachAtOnce } from './raw-engine.ts';

type Call<Answer> = (request: object, done: (error: Error | null, answer: Answer) => void) => void;

interface Services {
  readonly NodeCA: {
    readonly IssueNodeCertificate: Call<{ id: string }>;
    readonly NodeCertificateStatus: Call<{ certificate: { pem: Buffer } }>;
  };
  readonly Dispatcher: { Session(request: object): EventEmitter };
}

/** Workers that join at once. */
const JOINS_MAX = 20;
const [address = '', token = '', count = '', rootPem = ''] = process.argv.slice(2);
const root = Buffer.from(rootPem);
const definitions = loadSync(`${import.meta.dirname}/swarm-mode-workers.proto`);

function connect<Name extends keyof Services>(name: Name, trust: ChannelCredentials): Services[Name] {
  const Client = makeClientConstructor(definitions[`docker.swarmkit.v1.${name}`] as ServiceDefinition, name);
  const options = { 'grpc.ssl_target_name_override': 'swarm-manager', 'grpc.enable_http_proxy': 0 };
  return new Client(address, trust, options) as unknown as Services[Name];
}

const authority = connect('NodeCA', credentials.createSsl(root));

async function join(): Promise<void> {
  const key = await generatePrivateKey();
  const csr = Buffer.from(await createSigningRequest(key));
  const node = await promisify(authority.IssueNodeCertificate).call(authority, { csr, token });
  const { certificate } = await promisify(authority.NodeCertificateStatus).call(authority, node);
  const description = {
    hostname: node.id,
    platform: { os: 'linux', architecture: 'x86_64' },
    resources: { nanoCpus: 64e9, memoryBytes: 256 * 1024 ** 3 },
  };
  const dispatcher = connect('Dispatcher', credentials.createSsl(root, Buffer.from(key), certificate.pem));
  await once(dispatcher.Session({ description }), 'data');
}

await forEachAtOnce([...Array(Number(count)).keys()], JOINS_MAX, join);
process.exit(0);
