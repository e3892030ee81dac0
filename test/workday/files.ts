/** The files of a checkout. */
import { dump } from 'js-yaml';
import { domainOf, isBuilt, keyOf, passwordOf, type Project, type Version } from './project.ts';
import { imageOf, POSTGRES_IMAGE, versionFileOf, WITNESS_IMAGE } from './world/images.ts';

/** Texts by their path. */
export type Files = Readonly<Record<string, string>>;

function storageOf({ storage, volume, slip }: Project): { mount: string; definition?: object } {
  const target = slip === 'path' ? '/date' : '/data';
  const mount = `${volume}:${target}`;
  return {
    named: { mount, definition: {} },
    external: { mount, definition: { external: true, name: '${ENVIRONMENT}-rows' } },
    device: {
      mount,
      definition: { driver: 'local', driver_opts: { type: 'none', o: 'bind', device: './pgdata' } },
    },
    anonymous: { mount: '/data' },
    bind: { mount: `./pgdata:${target}` },
    absolute: { mount: `/srv/${slip === 'source' ? 'row' : 'rows'}/\${ENVIRONMENT}:${target}` },
  }[storage];
}

function servicesOf(project: Project): object {
  const { site, healthchecks } = project;
  const image = isBuilt(project)
    ? { build: '.', ...(project.image === 'built-and-named' && { image: 'backend:latest' }) }
    : { image: imageOf(project) };
  const restart = project.restart && { restart: 'unless-stopped' };
  const healthcheck = healthchecks && {
    healthcheck: { test: 'witness health ${DB_PASSWORD}', interval: '5s' },
  };
  const withKey = (variables: object): object =>
    project.envFile
      ? { env_file: 'app.env', environment: { ...variables } }
      : { environment: { ...variables, API_KEY: '${API_KEY}' } };
  const password = { DB_PASSWORD: '${DB_PASSWORD}' };
  const afterDb = { [project.db]: { condition: healthchecks ? 'service_healthy' : 'service_started' } };
  const file = site === 'conf' && project.bindsFile ? '/page.txt' : '';
  const binds = [
    site && `./${site}${file}:/site${file}${site === 'conf' ? ':ro' : ''}`,
    project.logs && './storage:/storage',
  ].filter(Boolean);
  return {
    web: {
      ...image,
      command: 'witness web',
      ...restart,
      ...healthcheck,
      ...withKey({
        ...password,
        DB_HOST: project.db,
        GREETING: project.override ? 'none' : `hello-${project.greeting}`,
      }),
      ...(project.entrance === 'port'
        ? { ports: ['${PORT}:8000'] }
        : { 'x-routes': ['http://${DOMAIN}=8000'] }),
      ...(binds.length > 0 && { volumes: binds }),
      depends_on: project.migration
        ? { migrate: { condition: 'service_completed_successfully' } }
        : [project.db],
      deploy: { replicas: project.replicas },
    },
    [project.db]: {
      image: project.database === 'postgres' ? POSTGRES_IMAGE : WITNESS_IMAGE,
      command: 'witness db',
      ...restart,
      ...healthcheck,
      environment: {
        ...password,
        STOP_SECONDS: project.stopSeconds,
        ...(project.database === 'one-file' && { DATABASE_FILE: 'app.db' }),
      },
      volumes: project.slip === 'line' || project.slip === 'tmpfs' ? [] : [storageOf(project).mount],
      ...(project.slip === 'tmpfs' && { tmpfs: ['/data'] }),
    },
    ...(project.worker && { worker: { ...image, command: 'witness worker', ...restart, ...withKey({}) } }),
    ...(project.migration && { migrate: { ...image, command: 'witness migrate', depends_on: afterDb } }),
    ...(project.schedule && {
      mail: {
        ...image,
        command: 'witness report',
        ...restart,
        deploy: { mode: 'replicated-job', 'x-schedule': '* * * * *' },
      },
    }),
  };
}

function yaml(document: object): string {
  return dump(document, { flowLevel: 3, noRefs: true, lineWidth: -1 }).trimEnd();
}

export function trackedFiles(project: Project): Files {
  const { definition } = storageOf(project);
  const dockerfile = [
    `FROM ${WITNESS_IMAGE}`,
    `COPY ${project.defect === 'build' ? 'missing' : 'app'} /app`,
    `USER ${project.user}`,
  ];
  return {
    '.gitignore': '*.env\npgdata*',
    'compose.yaml': yaml({
      ...(project.name !== null && { name: project.name }),
      services: servicesOf(project),
      ...(definition && { volumes: { [project.volume]: definition } }),
    }),
    ...(project.override && {
      'compose.override.yaml': yaml({
        services: { web: { environment: { GREETING: `hello-${project.greeting}` } } },
      }),
    }),
    ...(isBuilt(project) && {
      Dockerfile: dockerfile.join('\n'),
      '.dockerignore': `.git\npgdata\n${project.ignored}`,
      'app/version': versionFileOf(project),
      'app/test.pem': 'a private key',
    }),
    ...(project.site && { [`${project.site}/page.txt`]: `${project.page}` }),
    ...(project.logs && { 'storage/logs/.gitkeep': '' }),
    ...(project.logs === 'with-file' && { 'storage/logo.svg': 'a logo' }),
  };
}

export function ignoredFiles(version: Version): Files {
  const key = `API_KEY=${keyOf(version)}`;
  const variables = [
    `ENVIRONMENT=${version.environment}`,
    version.entrance === 'port' ? `PORT=${version.port}` : `DOMAIN=${domainOf(version)}`,
    `DB_PASSWORD=${passwordOf(version)}`,
    ...(version.envFile ? [] : [key]),
  ];
  return {
    '.env': variables.join('\n'),
    ...(version.envFile && { 'app.env': key }),
    ...(isBuilt(version) && version.bakes && { 'app/build.env': domainOf(version) }),
  };
}
