/** Traefik's middlewares as options of routes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { APR1, BCRYPT, CLOSED, labelled, translate } from '../../../support/fixtures/traefik-labels.ts';

/** The routes of a router for `a.test/app/` with middlewares `m` and `n`, which another service defines. */
function through(
  labels: readonly string[],
  used = labels.some((one) => one.startsWith('n.')) ? 'm@docker, n' : 'm',
) {
  const { routes, ...rest } = translate({
    site: labelled(
      ['R.site.rule=Host(`a.test`)', 'R.site.tls=true', ...labels.map((label) => `M.${label}`)],
      {
        container_name: 'the-site',
      },
    ),
    web: labelled([
      'R.r.rule=Host(`a.test`) && PathPrefix(`/app/`)',
      'R.r.tls=true',
      `R.r.middlewares=${used}`,
    ]),
  });
  assert.equal(routes[0], 'site https://a.test=80');
  return { ...rest, routes: routes.slice(1).map((route) => route.replace('web https://a.test', '')) };
}

const translated: readonly (readonly [labels: string[], ...routes: string[]])[] = [
  [['m.ipallowlist.sourcerange=10.0.0.0/8, ::1'], '/app=80,allow=10.0.0.0/8,allow=::1'],
  [
    ['m.ipallowlist.sourcerange=10.0.0.0/8,::1', 'n.ipWhiteList.sourceRange[0]=10.1.0.0/16'],
    '/app=80,allow=10.1.0.0/16',
  ],
  [['m.ipallowlist.sourcerange=10.0.0.1', 'n.ipallowlist.sourcerange=10.0.0.2'], '/app=80,allow=0.0.0.0/32'],
  [
    ['m.ratelimit.average=6', 'm.ratelimit.period=1m', 'm.ratelimit.burst=9'],
    '/app=80,rate-limit=6/m,burst=9',
  ],
  [['m.ratelimit.average=6'], '/app=80,rate-limit=6/s,burst=1'],
  [['m.buffering.maxRequestBodyBytes=1000'], '/app=80,max-body=1000'],
  [['m.compress=true'], '/app=80,compress'],
  [['m.stripprefix.prefixes=/x,/app'], '/app=80,strip-prefix'],
  [['m.stripprefix.prefixes=/app/v1'], '/app=80', '/app/v1=80,strip-prefix'],
  [['m.addprefix.prefix=/v2', 'n.stripprefix.prefixes=/app'], '/app=80,rewrite=/v2/app'],
  [['m.stripprefix.prefixes=/app', 'n.addprefix.prefix=/v2'], '/app=80,rewrite=/v2'],
  [['m.replacepathregex.regex=^/app/(.*)', 'm.replacepathregex.replacement=/new/$1'], '/app=80,rewrite=/new'],
  [
    ['m.replacepathregex.regex=^/app(/|$)(.*)', 'm.replacepathregex.replacement=/${2}'],
    '/app=80,strip-prefix',
  ],
  [
    [
      'm.redirectregex.regex=https://(.*)/app/(card|cal)dav',
      'm.redirectregex.replacement=https://${1}/dav',
      'm.redirectregex.permanent=true',
    ],
    '/app=80',
    '/app/caldav,redirect=/dav,redirect-status=301',
    '/app/carddav,redirect=/dav,redirect-status=301',
  ],
  [
    ['m.redirectregex.regex=^https?://a.test/(.*)', 'm.redirectregex.replacement=https://b.test/$1'],
    '/app,redirect=https://b.test/app,redirect-status=302',
  ],
  [
    ['m.headers.stsSeconds=60', 'm.headers.stsPreload=true', 'm.headers.customRequestHeaders.X-Id='],
    '/app=80,request-header=X-Id:,response-header=Strict-Transport-Security: max-age=60; preload',
  ],
  [
    [
      'm.headers.customrequestheaders.A=outer',
      'm.headers.framedeny=true',
      'n.headers.customrequestheaders.A=inner',
      'n.headers.customframeoptionsvalue=SAMEORIGIN',
    ],
    '/app=80,request-header=A: inner,response-header=X-Frame-Options: DENY',
  ],
  [
    [
      'm.forwardauth.address=http://the-site:9091/verify?rd=x',
      'm.forwardauth.authResponseHeaders=User, Groups',
    ],
    '/app=80,forward-auth=http://site:9091/verify?rd=x,auth-header=User,auth-header=Groups',
  ],
  [
    ['m.chain.middlewares=a,b', 'a.compress=true', 'b.chain.middlewares=c,a', 'c.stripprefix.prefixes=/app'],
    '/app=80,strip-prefix,compress',
  ],
];

for (const [labels, ...expected] of translated)
  test(`translates ${labels.join(' ')}`, () => {
    const { routes, warnings } = through(labels);
    assert.deepEqual([routes, warnings], [expected, '']);
  });

const closing: readonly (readonly [labels: string[], reason: RegExp, used?: string])[] = [
  [['m.compress=true'], /"m@file" is not defined in these files/, 'm@file'],
  [[], /"m" is not defined/],
  [['m.plugin.crowdsec.enabled=true'], /is of the type plugin/],
  [['m.inflightreq.amount=3'], /is of the type inflightreq/],
  [[`m.basicauth.users=ann:plain,bob:{SHA}abc=`], /no user with a valid hash.*htpasswd -nB/],
  [['m.basicauth.usersfile=/users'], /has its users in \/users/],
  [[`m.basicauth.users=a:${BCRYPT}`, `n.basicauth.users=b:${BCRYPT}`], /basic-auth: given twice/],
  [[`m.basicauth.users=a:${BCRYPT}`, 'm.compress=true'], /is both basicauth and compress/],
  [['m.ipallowlist.sourcerange='], /lists no addresses/],
  [['m.ipallowlist.sourcerange=10.0.0.0/33'], /invalid address/],
  [['m.ipallowlist.sourcerange=10.0.0.0/8', 'm.ipallowlist.ipstrategy.depth=2'], /ipstrategy\.depth/],
  [['m.ratelimit.average=many'], /is not a rate/],
  [['m.ratelimit.average=1', 'm.ratelimit.sourcecriterion.requesthost=true'], /requesthost/],
  [['m.forwardauth.address=off'], /has no address/],
  [
    ['m.forwardauth.address=http://a', 'm.forwardauth.authResponseHeadersRegex=^X-'],
    /authResponseHeadersRegex/,
  ],
  [
    ['m.headers.customrequestheaders.X-Group=admins', 'n.forwardauth.address=http://a'],
    /header before forwardAuth/,
  ],
  [['m.headers.allowedhosts=b.test'], /allowedHosts/],
  [['m.chain.middlewares=a', 'a.chain.middlewares=m'], /contains itself/],
  [['m.replacepath.path=/one'], /replace the whole path/],
  [
    ['m.replacepathregex.regex=^/(.*)secret(.*)', 'm.replacepathregex.replacement=/no'],
    /no prefix of the path/,
  ],
  [
    ['m.redirectregex.regex=^https://a.test/app/[0-9]+', 'm.redirectregex.replacement=/'],
    /no prefix of the path/,
  ],
  [['m.redirectregex.regex=(', 'm.redirectregex.replacement=/'], /needs a valid regex/],
];

for (const [labels, reason, used] of closing)
  test(`closes the route: ${reason.source}`, () => {
    const { routes, warnings } = through(labels, used);
    assert.deepEqual(routes, [`/app=80,${CLOSED}`]);
    assert.match(warnings, /the route "a\.test\/app" of router "r" is closed/);
    assert.match(warnings, reason);
    assert.doesNotMatch(warnings, /\$apr1|\$2y/);
  });

test("a forwarding header before forwardAuth closes nothing, since no client's value passes", () => {
  const labels = [
    'm.headers.customrequestheaders.X-Forwarded-Proto=https',
    'n.forwardauth.address=http://a.test/v',
  ];
  assert.match(through(labels).routes.join(), /^\/app=80,.*forward-auth=http:\/\/a\.test\/v$/);
});

test('addAuthCookiesToResponse asks for what routes do', () => {
  const labels = ['m.forwardauth.address=http://a.test/v', 'm.forwardauth.addAuthCookiesToResponse=session'];
  const { routes, warnings } = through(labels);
  assert.deepEqual([routes, warnings], [['/app=80,forward-auth=http://a.test/v'], '']);
});

test('a mistyped label or TLS options close the route', () => {
  for (const label of [
    'R.r.middleware=auth',
    'http.router.r.middlewares=auth',
    'R.r.tls.options=mtls@file',
  ]) {
    const { routes } = translate({ web: labelled(['R.r.rule=Host(`a.test`)', 'R.r.tls=true', label]) });
    assert.deepEqual(routes, [`web https://a.test=80,${CLOSED}`], label);
  }
});

test('the users with valid hashes become a secret, and the others are counted', () => {
  const { plan, routes, warnings } = through([
    `m.basicauth.users=ann:${BCRYPT}, bob:plain, eve:${APR1}`,
    'm.basicauth.headerField=X-User',
  ]);
  assert.deepEqual(routes, ['/app=80,request-header=X-User:,basic-auth=m-users']);
  assert.deepEqual(
    plan.secrets.map(({ name, data }) => [name, atob(data)]),
    [['stack_m-users', `ann:${BCRYPT}\neve:${APR1}\n`]],
  );
  assert.match(warnings, /1 of 3 users cannot sign in.*X-User is removed/s);
});

test('a users file is found among the mounts of Traefik', () => {
  const { plan, routes } = translate(
    {
      traefik: { image: 'traefik', volumes: ['./users:/auth/users:ro'] },
      web: labelled([
        'R.r.rule=Host(`a.test`)',
        'R.r.tls=1',
        'R.r.middlewares=m',
        'M.m.basicauth.usersFile=/auth/users',
      ]),
    },
    {},
    { files: { '/cwd/users': `# staff\nann:${BCRYPT}\n` } },
  );
  assert.deepEqual(routes, ['web https://a.test=80,basic-auth=m-users']);
  assert.equal(atob(plan.secrets[0]?.data ?? ''), `# staff\nann:${BCRYPT}\n`);
});

for (const [labels, message] of [
  [['m.errors.status=500'], /do not support errors/],
  [['m.errors.query=/oauth2/sign_in?rd={url}'], /--upstream=static:\/\/202.*http:\/\/oauth2-proxy:4180\//],
  [['m.headers.accesscontrolallowmethods=GET'], /must answer CORS requests itself/],
  [['m.headers.customresponseheaders.A=1\r\nB: 2'], /has a line break/],
  [['m.redirectregex.regex=^(.*)/app$', 'm.redirectregex.replacement=$1/app/'], /do not add a final slash/],
  [
    ['m.redirectregex.regex=^(.*)/app/$', 'm.redirectregex.replacement=$1/app/x'],
    /redirect to \/app\/x is left out/,
  ],
  [
    ['m.redirectregex.regex=^https://.*\\.php$', 'm.redirectregex.replacement=/'],
    /matches no host or prefix/,
  ],
] as const)
  test(`serves the route, and warns: ${message.source}`, () => {
    const { routes, warnings } = through(labels);
    assert.deepEqual(routes, ['/app=80']);
    assert.match(warnings, message);
  });
