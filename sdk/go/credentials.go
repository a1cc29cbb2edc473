package rollcall

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
)

// security holds the client's token and TLS settings. It reads their files again for each use, and
// keeps the last valid content while a file is being replaced.
type security struct {
	options Options
	usesTLS bool
	warn    func(message string, err error)

	mu    sync.Mutex
	token string
	tls   *tls.Config
}

func newSecurity(options Options, warn func(string, error)) (*security, *Error) {
	getenv := os.Getenv
	if options.IgnoreEnvironment {
		getenv = func(string) string { return "" }
	}
	if options.Token == "" && options.TokenFile == "" {
		options.Token = strings.TrimSpace(getenv("ROLLCALL_TOKEN"))
		options.TokenFile = getenv("ROLLCALL_TOKEN_FILE")
	}
	if options.CA+options.Cert+options.Key == "" && options.TLS == nil {
		options.CA = getenv("ROLLCALL_CA")
		options.Cert, options.Key = getenv("ROLLCALL_CERT"), getenv("ROLLCALL_KEY")
	}
	options.Namespace = cmp.Or(options.Namespace, getenv("ROLLCALL_NAMESPACE"))
	options.Insecure = options.Insecure || getenv("ROLLCALL_INSECURE") == "true"
	s := &security{options: options, warn: warn}
	s.usesTLS = options.CA+options.Cert+options.Key != "" || options.TLS != nil
	var err error
	if s.token, err = s.readToken(); err != nil {
		return nil, newError(ErrInvalidArgument, "cannot get a token: %v", err)
	}
	if s.tls, err = s.readTLS(); err != nil {
		return nil, newError(ErrInvalidArgument, "invalid TLS configuration: %v", err).
			withReason("INVALID_TLS_OPTIONS")
	}
	return s, nil
}

// canDial reports whether the token is safe on a connection to endpoint.
func (s *security) canDial(endpoint string) bool {
	hasToken := s.options.Token != "" || s.options.TokenFile != ""
	return !hasToken || s.usesTLS || s.options.Insecure || isLoopback(endpoint)
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (s *security) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	headers := map[string]string{}
	if token := reload(s, &s.token, s.readToken); token != "" {
		headers["authorization"] = "Bearer " + token
	}
	if s.options.Namespace != "" {
		headers["rollcall-namespace"] = s.options.Namespace
	}
	return headers, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials. canDial decides instead.
func (*security) RequireTransportSecurity() bool { return false }

// reload returns what read returns, or its last valid result.
func reload[T any](s *security, last *T, read func() (T, error)) T {
	value, err := read()
	if err != nil {
		s.warn("cannot read the credentials again; keeping the previous ones", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		*last = value
	}
	return *last
}

// readToken returns the token. Its errors never contain the token.
func (s *security) readToken() (string, error) {
	token := strings.TrimSpace(s.options.Token)
	if token == "" && s.options.TokenFile != "" {
		content, err := os.ReadFile(s.options.TokenFile)
		if err != nil {
			return "", err
		}
		if token = strings.TrimSpace(strings.TrimPrefix(string(content), "\ufeff")); token == "" {
			return "", fmt.Errorf("the file %s is empty", s.options.TokenFile)
		}
	}
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", errors.New("the token may contain only printable ASCII characters, and no spaces")
	}
	return token, nil
}

func (s *security) readTLS() (*tls.Config, error) {
	config := cmp.Or(s.options.TLS, &tls.Config{}).Clone()
	if source := s.options.CA; source != "" && source != "default" {
		ca, err := readPEM(source)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(ca) {
			return nil, errors.New("the CA contains no certificate in PEM format")
		}
	}
	if s.options.Cert == "" && s.options.Key == "" {
		return config, nil
	}
	if s.options.Cert == "" || s.options.Key == "" {
		return nil, errors.New("set both the certificate and its key, or neither")
	}
	cert, certErr := readPEM(s.options.Cert)
	key, keyErr := readPEM(s.options.Key)
	pair, err := tls.X509KeyPair(cert, key)
	config.Certificates = []tls.Certificate{pair}
	return config, cmp.Or(certErr, keyErr, err)
}

// pemPadding matches what the other Rollcall programs accept in PEM files and encoding/pem does
// not.
var pemPadding = regexp.MustCompile(`(^\x{feff}?|\r\n?|\n)[ \t]*`)

// readPEM takes PEM text or the path of a file.
func readPEM(source string) (content []byte, err error) {
	if content = []byte(source); !strings.Contains(source, "-----BEGIN") {
		content, err = os.ReadFile(source)
	}
	return pemPadding.ReplaceAll(content, []byte("\n")), err
}
