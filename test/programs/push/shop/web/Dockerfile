FROM 10.77.0.254:5000/postgres:15
COPY . /app
# Only BuildKit has cache mounts.
RUN --mount=type=cache,target=/cache sh /app/build.sh
STOPSIGNAL SIGTERM
CMD ["sh", "/app/start.sh"]
