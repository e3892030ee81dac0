/** The other routers, each with one route to the same tasks. They keep their defaults, except as noted. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HOST } from './cluster.ts';

export interface PeerSettings {
  readonly directory: string;
  readonly httpPort: number;
  readonly httpsPort: number;
  /** `host:port` of each task. */
  readonly tasks: readonly string[];
  /** A file with the certificate and its key. */
  readonly pem: string;
}

/** Writes the router's configuration, and returns its command line. */
type Peer = (settings: PeerSettings) => string[];

function written(directory: string, name: string, content: string | object): string {
  const path = join(directory, name);
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content));
  return path;
}

const traefik: Peer = ({ directory, httpPort, httpsPort, tasks, pem }) => {
  const route = { rule: `Host(\`${HOST}\`)`, service: 'web' };
  const file = written(directory, 'traefik-routes.yml', {
    http: {
      routers: {
        plain: { ...route, entryPoints: ['plain'] },
        secure: { ...route, entryPoints: ['secure'], tls: {} },
      },
      services: { web: { loadBalancer: { servers: tasks.map((task) => ({ url: `http://${task}` })) } } },
    },
    tls: { certificates: [{ certFile: pem, keyFile: pem }] },
  });
  return [
    'traefik',
    '--global.checknewversion=false',
    '--global.sendanonymoususage=false',
    `--entrypoints.plain.address=:${httpPort}`,
    `--entrypoints.secure.address=:${httpsPort}`,
    `--providers.file.filename=${file}`,
  ];
};

const caddy: Peer = ({ directory, httpPort, httpsPort, tasks, pem }) => {
  // By default Caddy keeps fewer idle connections to a task than the load has, and would open new ones all the time.
  const proxy = `reverse_proxy ${tasks.join(' ')} {\nlb_policy least_conn\ntransport http {\nkeepalive_idle_conns_per_host 200\n}\n}`;
  const file = written(
    directory,
    'Caddyfile',
    `{\nadmin off\nauto_https off\nocsp_stapling off\n}
http://${HOST}:${httpPort} {\n${proxy}\n}
https://${HOST}:${httpsPort} {\ntls ${pem} ${pem}\n${proxy}\n}\n`,
  );
  return ['env', `HOME=${directory}`, 'caddy', 'run', '--adapter', 'caddyfile', '--config', file];
};

const haproxy: Peer = ({ directory, httpPort, httpsPort, tasks, pem }) => {
  const lines = [
    'global\n maxconn 4096',
    'defaults\n mode http\n timeout connect 2s\n timeout client 60s\n timeout server 60s\n option forwardfor',
    `frontend routes\n bind :${httpPort}\n bind :${httpsPort} ssl crt ${pem} alpn h2,http/1.1`,
    ` use_backend web if { hdr(host),field(1,:) -i ${HOST} }`,
    'backend web\n balance leastconn',
    ...tasks.map((task, index) => ` server task${index} ${task}`),
  ];
  return ['haproxy', '-db', '-f', written(directory, 'haproxy.cfg', `${lines.join('\n')}\n`)];
};

/** By the name of the program. */
export const peers: Readonly<Record<string, Peer>> = { traefik, caddy, haproxy };

/** The command line of a task that responds to every request with 1 KiB, as cheaply as possible. */
export function backendCommand(directory: string): string[] {
  const lines = [
    'global\n nbthread 1\n maxconn 4096',
    'defaults\n mode http\n timeout connect 2s\n timeout client 60s\n timeout server 60s',
    'frontend task\n bind ":$PORT"',
    ` http-request return status 200 content-type text/plain string ${'x'.repeat(1_024)}`,
  ];
  return ['haproxy', '-db', '-f', written(directory, 'task.cfg', `${lines.join('\n')}\n`)];
}
