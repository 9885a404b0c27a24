#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# bin/millrace of the tarball. It runs the executable with the tarball's own loader and libraries.
program=$(readlink -f -- "$0")
private=${program%/*/*}/libexec

# The libraries know only the place where Debian keeps its certificate authorities.
for bundle in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt /etc/ssl/ca-bundle.pem \
    /etc/ssl/cert.pem "$private/ca-certificates.crt"; do
    [ ! -r "$bundle" ] || break
done
export SSL_CERT_FILE="${SSL_CERT_FILE:-$bundle}"
exec "$private/millrace" --library-path "$private/lib" "$private/lib/millrace" "$@"
